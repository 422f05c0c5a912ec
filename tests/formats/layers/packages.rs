//! Checks the manifests of the packages in `src` against their code and against the code map.

use std::path::Path;

use toml::Table;

use super::source::read_all;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Turns on features, so no code uses it and it uses no dependency.
const HACK: &str = "workspace-hack";

struct Package {
    /// The name of its folder in `src`.
    folder: String,
    manifest: Table,
}

impl Package {
    fn names_in(&self, section: &str) -> Vec<&str> {
        let Some(table) = self.manifest.get(section) else { return Vec::new() };
        let names = table.as_table().expect("a table").keys().map(String::as_str);
        names.filter(|name| *name != HACK).collect()
    }
}

fn packages() -> Vec<Package> {
    let mut packages = Vec::new();
    for entry in Path::new(ROOT).join("src").read_dir().expect("the folder src") {
        let entry = entry.expect("a folder entry");
        let folder = entry.file_name().into_string().expect("a name in UTF-8");
        let Ok(text) = std::fs::read_to_string(entry.path().join("Cargo.toml")) else { continue };
        if folder != HACK {
            packages.push(Package { folder, manifest: text.parse().expect("a valid manifest") });
        }
    }
    assert!(!packages.is_empty(), "src has no packages");
    packages
}

/// The row of the code map that names a package.
fn row_in_code_map(folder: &str) -> usize {
    let page = include_str!("../../../ARCHITECTURE.md");
    let rows = page.lines().skip_while(|line| !line.starts_with("| layer |"));
    let mut rows = rows.take_while(|line| line.starts_with('|'));
    let names_it = |row: &str| row.split('|').nth(2).is_some_and(|cell| cell.contains(&format!("`{folder}`")));
    rows.position(names_it).unwrap_or_else(|| panic!("the code map of ARCHITECTURE.md lacks `{folder}`"))
}

/// This also keeps the server out of the client, which stands above `storage` and `actors`.
#[test]
fn a_package_uses_only_those_above_it_in_the_code_map() {
    for package in packages() {
        let own = row_in_code_map(&package.folder);
        for used in package.names_in("dependencies").iter().filter_map(|name| name.strip_prefix("slipring-")) {
            assert!(row_in_code_map(used) < own, "`{}` uses `{used}`, which is not above it", package.folder);
        }
    }
}

#[test]
fn a_package_names_only_the_dependencies_that_it_uses() {
    let mut unused = Vec::new();
    for package in packages() {
        let sources = read_all(Path::new(ROOT), &format!("src/{}", package.folder));
        for name in [package.names_in("dependencies"), package.names_in("dev-dependencies")].concat() {
            let library = if name == "md-5" { "md5".to_owned() } else { name.replace('-', "_") };
            if !sources.iter().any(|source| source.text.contains(&format!("{library}::"))) {
                unused.push(format!("`{}` does not use {name}", package.folder));
            }
        }
    }
    assert_eq!(unused, [""; 0]);
}

/// `cargo test` would silently leave out the tests of any other package.
#[test]
fn every_package_is_a_default_member() {
    let root: Table = include_str!("../../../Cargo.toml").parse().expect("a valid manifest");
    let members = root["workspace"]["default-members"].as_array().expect("a list");
    for package in packages() {
        let path = format!("src/{}", package.folder);
        assert!(members.contains(&path.as_str().into()), "default-members lacks {path}");
    }
}
