//! The lessons and the presets. They are the files in `config`, compiled into the program.

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The file's name without its ending, which links use.
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    pub(super) path: &'static str,
    pub(super) text: &'static str,
}

macro_rules! entries {
    ($folder:literal: $($name:literal => $label:literal,)*) => {
        &[$(Entry {
            name: $name,
            label: $label,
            path: concat!("config/", $folder, "/", $name, ".toml"),
            text: include_str!(concat!("../../../config/", $folder, "/", $name, ".toml")),
        },)*]
    };
}

pub(super) const LESSONS: &[Entry] = entries! { "lessons":
    "quorum-write" => "A quorum write",
    "shopping-cart" => "Two writers, one cart",
    "hinted-handoff" => "Hinted handoff",
    "read-repair" => "Read repair",
    "partition-sloppy" => "Partition: sloppy quorum",
    "partition-strict" => "Partition: strict quorum",
    "election" => "Electing a leader",
    "sick-node" => "A sick leader",
};

pub(super) const PRESETS: &[Entry] = entries! { "experiments":
    "fresh-reads" => "Fresh reads",
    "fresh-replies" => "Fresh replies",
    "nodes-down" => "Nodes down",
    "failure-rate" => "Failure rate",
    "availability" => "Availability",
    "gossip" => "Gossip interval",
    "quorums" => "Quorums",
    "faults" => "One faulty node",
    "hotspot" => "Hot spot",
    "nodes" => "Cluster size",
    "routing" => "Read routing",
    "slow-replica" => "Slow replica",
    "balance" => "Balance",
    "movement" => "Data movement",
};
