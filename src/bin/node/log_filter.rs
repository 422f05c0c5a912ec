//! Lets `log.filter` name a module by its path in the crate `slipring`, as in `slipring::actors`.
//!
//! The target of a line begins with the name of its package instead, as in `slipring_actors`.

/// The modules of `slipring` that are packages of their own.
const PACKAGES: [&str; 19] = [
    "access",
    "actors",
    "admin",
    "backup",
    "client",
    "config",
    "consensus",
    "dynamo",
    "http",
    "item",
    "memory",
    "messages",
    "metadata",
    "metrics",
    "sim",
    "storage",
    "sync",
    "system",
    "wire",
];

/// Returns the filter with a further directive for each package that one of its directives means.
pub fn with_packages(filter: &str) -> String {
    let mut paths: Vec<(&str, &str)> = filter.split(',').filter_map(split_path).collect();
    // Of two directives for one package, the later wins. So the more specific one must come later.
    paths.sort_by_key(|(path, _)| path.len());
    let mut directives = Vec::new();
    for (path, rest) in paths {
        // A directive selects all targets that begin with its own, even in the middle of a name.
        for package in PACKAGES {
            if path.starts_with(package) {
                directives.push(format!("slipring_{path}{rest}"));
            } else if package.starts_with(path) {
                directives.push(format!("slipring_{package}{rest}"));
            }
        }
    }
    directives.push(filter.to_owned());
    directives.join(",")
}

/// Splits `slipring::actors::node=debug` into `actors::node` and `=debug`.
fn split_path(directive: &str) -> Option<(&str, &str)> {
    let below = directive.strip_prefix("slipring::")?;
    let end = below.find(['=', '[']).unwrap_or(below.len());
    Some(below.split_at(end))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::with_packages;

    /// The target of a line in version 0.6.0, and its target now.
    const TARGETS: [(&str, &str); 11] = [
        ("slipring::actors::node", "slipring_actors::node"),
        ("slipring::actors::node::repair", "slipring_actors::node::repair"),
        ("slipring::actors::backup", "slipring_actors::backup"),
        ("slipring::admin::import", "slipring_admin::import"),
        ("slipring::http::triggers", "slipring_http::triggers"),
        ("slipring::storage::fjall", "slipring_storage::fjall"),
        ("slipring::system::log_queue", "slipring_system::log_queue"),
        ("slipring::audit", "slipring::audit"),
        ("slipring::seed", "slipring::seed"),
        ("slipring_node::process", "slipring_node::process"),
        ("fjall::journal", "fjall::journal"),
    ];

    /// A level, with or without the beginning of a released target.
    fn directive() -> impl Strategy<Value = String> {
        let level = || select(&["off", "warn", "info", "debug"]);
        let with_target = (select(&TARGETS), any::<Index>(), level()).prop_map(|((target, _), end, level)| {
            let beginning = &target[..=end.index(target.len())];
            format!("{beginning}={level}")
        });
        // These two end inside a separator, so no operator would write them.
        let with_target = with_target.prop_filter("a target that ends with half a separator", |directive| {
            !directive.starts_with("slipring:=") && !directive.starts_with("slipring_=")
        });
        prop_oneof![1 => level().prop_map(str::to_owned), 5 => with_target]
    }

    proptest! {
        #[test]
        fn a_released_filter_selects_the_same_lines(directives in vec(directive(), 1..6)) {
            let filter = directives.join(",");
            let released: Targets = filter.parse().unwrap();
            let current: Targets = with_packages(&filter).parse().unwrap();
            for (old, new) in TARGETS {
                for level in [Level::WARN, Level::INFO, Level::DEBUG] {
                    prop_assert_eq!(current.would_enable(new, &level), released.would_enable(old, &level), "{}", new);
                }
            }
        }
    }

    #[test]
    fn a_directive_keeps_its_fields_and_may_lack_a_level() {
        assert_eq!(with_packages("slipring::wire"), "slipring_wire,slipring::wire");
        assert_eq!(
            with_packages("warn,slipring::http::kv[{table}]=debug"),
            "slipring_http::kv[{table}]=debug,warn,slipring::http::kv[{table}]=debug"
        );
    }
}
