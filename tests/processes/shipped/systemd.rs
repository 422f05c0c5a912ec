//! The systemd unit fits the pages that operators follow.

#[test]
fn the_unit_lets_the_node_write_to_the_documented_folder_for_backups() {
    let unit = include_str!("../../../config/systemd/slipring.service");
    let writable: Vec<&str> = unit.lines().filter_map(|line| line.strip_prefix("ReadWritePaths=-")).collect();
    let page = include_str!("../../../docs/operate/backup.md");
    let settings = page.lines().filter_map(|line| line.trim().strip_prefix("directory = "));
    let folders: Vec<&str> = settings.map(|path| path.trim_matches('"')).filter(|path| path.starts_with('/')).collect();
    assert!(!folders.is_empty() && folders.iter().all(|folder| writable.contains(folder)), "{folders:?} {writable:?}");
}
