//! Which archives a name stands for when several clusters have archived a table of that name.
//!
//! `orders` means this cluster's own archives, so that a restore or an export never silently takes
//! another cluster's items. `orders@UUID` means those of the cluster with that UUID. A cluster that
//! has neither the table nor an archive of it may use the plain name if only one cluster has
//! archives of it, because that is how the successor of a lost cluster gets its tables back. A
//! table that it has restored keeps the archives of its original until it has one of its own.

/// `TABLE` or `TABLE@UUID`.
pub(super) struct ArchiveName<'a> {
    pub(super) table: &'a str,
    cluster: Option<&'a str>,
}

impl<'a> ArchiveName<'a> {
    pub(super) fn parse(name: &'a str) -> Self {
        let (table, cluster) = name.split_once('@').map_or((name, None), |(table, cluster)| (table, Some(cluster)));
        Self { table, cluster }
    }

    /// The cluster whose archives are meant. `owners` has the cluster of each archive of the table.
    pub(super) fn cluster(&self, own: &str, has_table: bool, owners: &[&str]) -> String {
        let only = owners.first().filter(|first| !has_table && owners.iter().all(|owner| owner == *first));
        self.cluster.or(only.copied()).unwrap_or(own).to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::ArchiveName;

    #[test]
    fn the_archive_of_another_cluster_is_taken_only_if_it_is_named_or_nothing_else_can_be_meant() {
        let cases: [(&str, bool, &[&str], &str); 5] = [
            ("orders", false, &["lost", "lost"], "lost"),
            ("orders", true, &["lost"], "own"),
            ("orders", false, &["lost", "own"], "own"),
            ("orders", false, &["lost", "staging"], "own"),
            ("orders@lost", true, &["lost", "own"], "lost"),
        ];
        for (name, has_table, owners, meant) in cases {
            assert_eq!(ArchiveName::parse(name).cluster("own", has_table, owners), meant, "{name} {owners:?}");
        }
    }
}
