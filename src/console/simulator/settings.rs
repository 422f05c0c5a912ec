//! The fields of the form. Each is a key of the experiment file, some with a lower limit.

use toml::Value;

#[derive(Debug, PartialEq)]
pub(super) struct Setting {
    /// `section.key` in the file, which is also the field's name.
    pub(super) key: &'static str,
    pub(super) label: &'static str,
    pub(super) default: &'static str,
    pub(super) kind: Kind,
}

#[derive(Debug, PartialEq)]
pub(super) enum Kind {
    /// A text of at most so many characters.
    Text(usize),
    /// A whole number between these two.
    Whole(u32, u32),
    /// A value and its label.
    Choice(&'static [(&'static str, &'static str)]),
    Switch,
}

/// Fields that stand together, with a remark on them.
pub(super) struct Group {
    pub(super) settings: &'static [Setting],
    pub(super) hint: &'static str,
}

const fn setting(key: &'static str, label: &'static str, default: &'static str, kind: Kind) -> Setting {
    Setting { key, label, default, kind }
}

const MODES: &[(&str, &str)] = &[("siblings", "Siblings"), ("lww", "Last write wins"), ("leader", "Leader")];

const SHAPES: &[(&str, &str)] =
    &[("fixed", "Fixed"), ("uniform", "Uniform"), ("normal", "Normal"), ("exponential", "Exponential")];

pub(super) const SETUP: &[Group] = &[
    Group {
        settings: &[
            setting("experiment.title", "Name", "My Dynamo", Kind::Text(60)),
            setting("cluster.nodes", "Nodes", "5", Kind::Whole(1, 32)),
            setting("cluster.partitions", "Ring size (partitions)", "64", Kind::Whole(8, 1_024)),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("cluster.n", "Replicas (N)", "3", Kind::Whole(1, 9)),
            setting("cluster.r", "Read quorum (R)", "2", Kind::Whole(1, 9)),
            setting("cluster.w", "Write quorum (W)", "2", Kind::Whole(1, 9)),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("cluster.mode", "Concurrent writes", "siblings", Kind::Choice(MODES)),
            setting("cluster.quorum", "Quorum", "sloppy", Kind::Choice(&[("sloppy", "Sloppy"), ("strict", "Strict")])),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("cluster.read_timeout_ms", "Read timeout (ms)", "2000", Kind::Whole(1, 8_000)),
            setting("cluster.write_timeout_ms", "Write timeout (ms)", "2000", Kind::Whole(1, 8_000)),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("gossip.enabled", "Gossip", "true", Kind::Switch),
            setting("gossip.interval_ms", "Gossip interval (ms)", "500", Kind::Whole(50, 60_000)),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("link.shape", "Latency", "uniform", Kind::Choice(SHAPES)),
            setting("network.loss_percent", "Packet loss (%)", "0", Kind::Whole(0, 40)),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("link.least_ms", "Minimum (ms)", "2", Kind::Whole(0, 1_000)),
            setting("link.spread_ms", "Spread (ms)", "8", Kind::Whole(0, 1_000)),
            setting("link.mean_ms", "Mean (ms)", "10", Kind::Whole(0, 1_000)),
        ],
        hint: "A fixed latency is the minimum. A uniform one adds up to the spread, and an exponential one adds it on \
               average. A normal one has the mean, with the spread as its deviation.",
    },
];

pub(super) const CLIENT: &[Group] = &[
    Group {
        settings: &[
            setting("workload.key", "Key", "cart", Kind::Text(100)),
            setting("workload.value", "Value", "milk", Kind::Text(1_000)),
        ],
        hint: "Each write also gets a number, such as #3.",
    },
    Group {
        settings: &[
            setting("workload.gets", "GETs", "50", Kind::Whole(0, 20_000)),
            setting("workload.puts", "PUTs", "50", Kind::Whole(0, 20_000)),
            setting("workload.order", "Order", "mixed", Kind::Choice(&[("mixed", "Mixed"), ("phases", "PUTs first")])),
        ],
        hint: "",
    },
    Group {
        settings: &[
            setting("workload.keys", "Number of keys", "1", Kind::Whole(1, 10_000)),
            setting(
                "workload.choice",
                "Popularity",
                "uniform",
                Kind::Choice(&[("uniform", "Uniform"), ("hotspot", "Hot keys")]),
            ),
        ],
        hint: "Hot keys are the first 1 % of the keys, and get half of the requests.",
    },
    Group {
        settings: &[
            setting("workload.clients", "Clients", "1", Kind::Whole(1, 100)),
            setting("workload.pause_ms", "Pause (ms)", "20", Kind::Whole(0, 1_000)),
            setting("workload.attempts", "Attempts", "3", Kind::Whole(1, 10)),
            setting("observe.timeline_from_ms", "Timeline from (ms)", "0", Kind::Whole(0, 3_600_000)),
        ],
        hint: "Each client pauses between its requests, and sends each to a random node. After a failure it tries \
               another one.",
    },
];

pub(super) fn all() -> impl Iterator<Item = &'static Setting> {
    SETUP.iter().chain(CLIENT).flat_map(|group| group.settings)
}

impl Setting {
    /// Returns the value for the file, or says what it must be. The file's reader checks the rest.
    pub(super) fn value(&self, typed: &str) -> Result<Value, String> {
        match self.kind {
            Kind::Text(most) if typed.chars().count() > most => Err(format!("at most {most} characters long")),
            Kind::Text(_) | Kind::Choice(_) => Ok(typed.into()),
            Kind::Whole(least, most) => {
                let number = typed.trim().parse::<u32>().ok().filter(|number| (least..=most).contains(number));
                number.map(Value::from).ok_or_else(|| format!("a whole number from {least} to {most}"))
            }
            Kind::Switch => Ok((typed != "false").into()),
        }
    }
}
