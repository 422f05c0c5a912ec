//! Expands `~` in paths, as a shell would have done on a command line.

use std::path::Path;

use super::{Config, Key, Rule, Setting, keys};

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
        let cases = [("~/data", "/home/ada/data", 0), ("~ada/data", "~ada/data", 1), ("/srv/~/data", "/srv/~/data", 0)];
        for (written, meant, warnings) in cases {
            let env = [("HOME", "/home/ada"), ("SLIPRING__NODE__DATA_DIR", written)];
            let config = Config::load(None, &env.map(|(name, value)| (name.into(), value.into())).into()).unwrap();
            assert_eq!((&*config.node.data_dir, super::warnings(&config).count()), (Path::new(meant), warnings));
        }
    }
}
