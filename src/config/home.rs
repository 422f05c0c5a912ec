//! Expands `~` in paths, as a shell would have done on a command line.

use std::path::Path;

use super::{Config, Fault, Key, Rule, Setting, keys};

/// A path that exists as it is written stays, because an earlier version may have put data there.
pub(super) fn expand(config: &mut Config, home: &Path) {
    for key in keys() {
        let Some(written) = path_of(key, config) else { continue };
        let written = Path::new(&written);
        if let Ok(below_home) = written.strip_prefix("~")
            && !written.exists()
        {
            key.write(config, &Setting::Text(home.join(below_home).to_string_lossy().into_owned()));
        }
    }
}

/// Refuses each new path that still begins with `~`, because it would lie in the working directory.
pub(super) fn faults(config: &Config) -> impl Iterator<Item = (&'static str, Fault)> {
    keys().filter_map(|key| {
        let path = path_of(key, config).filter(|path| path.starts_with('~') && !Path::new(path).exists())?;
        let allowed = "written in full, because only `~/` stands for a home folder, and only if HOME is set".to_owned();
        Some((key.path, Fault::NotAllowed { key: key.path.to_owned(), value: format!("{path:?}"), allowed }))
    })
}

/// Returns a warning for each path that still begins with `~`.
pub(super) fn warnings(config: &Config) -> impl Iterator<Item = String> {
    keys().filter_map(|key| {
        let path = path_of(key, config).filter(|path| path.starts_with('~'))?;
        Some(format!(
            "{} = {path:?} lies in the working directory, and not in a home folder: move what it holds, and write \
             the whole path",
            key.path
        ))
    })
}

fn path_of(key: &Key, config: &Config) -> Option<String> {
    match (&key.rule, key.read(config)) {
        (Rule::Path { .. }, Setting::Text(path)) => Some(path),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn only_a_leading_tilde_alone_means_the_home_folder() {
        let load = |written| {
            let env = [("HOME", "/home/ada"), ("SLIPRING__NODE__DATA_DIR", written)];
            Config::load(None, &env.map(|(name, value)| (name.into(), value.into())).into())
        };
        for (written, meant) in [("~/data", "/home/ada/data"), ("/srv/~/data", "/srv/~/data")] {
            assert_eq!(load(written).unwrap().node.data_dir, Path::new(meant));
        }
        assert!(load("~ada/data").unwrap_err().to_string().contains("must be written in full"));
    }
}
