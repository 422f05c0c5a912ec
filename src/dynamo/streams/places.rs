//! Where the shards of streams are stored.
//!
//! A shard is an item collection, so the hash of its key decides its partition. The key ends in a
//! *salt*, which is chosen when the stream is created, so that the shards get different leaders.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use slipring_item::{Key, KeyValue, TableId, shard_key};

use crate::node_id::NodeId;
use crate::ring::topology::Topology;
use crate::ring::{PartitionId, Ring};

/// The most salts that are tried for one shard.
const TRIES_MAX: u16 = 1_024;

/// The key of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardPlace {
    stream: TableId,
    shard: u16,
    salt: u16,
}

impl ShardPlace {
    /// Returns the key under which the shard stores what has this number.
    pub fn key(self, number: u64) -> Key {
        let Self { stream, shard, salt } = self;
        let plain = shard_key(stream.0, shard, number);
        if salt == 0 {
            return plain;
        }
        Key { partition: KeyValue::S(format!("{}/{shard}/{salt}", stream.0)), ..plain }
    }

    pub fn partition(self, ring: &Ring) -> PartitionId {
        ring.partition_of(&self.key(0).partition_bytes())
    }
}

/// The salt of each shard, by stream. A stream without an entry has no salts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardPlaces(BTreeMap<TableId, Vec<u16>>);

impl ShardPlaces {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of(&self, stream: TableId, shard: u16) -> ShardPlace {
        let salt = self.0.get(&stream).and_then(|salts| salts.get(usize::from(shard)));
        ShardPlace { stream, shard, salt: salt.copied().unwrap_or(0) }
    }

    /// Spreads the shards of a new stream with `n` replicas over the nodes that usually lead.
    ///
    /// Each member computes this while it applies the metadata log, so a change of the result needs
    /// a feature level. The first shard gets no salt, because the checkpoints of triggers share its
    /// key.
    pub fn choose(&mut self, stream: TableId, shards: u16, topology: &Topology, n: usize) {
        let ring = topology.ring();
        let leader = |partition| ring.primaries(partition, n).min_by_key(|node| topology.home_rank(partition, node));
        let mut loads: BTreeMap<Option<&NodeId>, u16> = ring.partition_ids().map(|id| (leader(id), 0)).collect();
        let mut salts = Vec::new();
        for shard in 0..shards {
            let leader_with = |salt| leader(ShardPlace { stream, shard, salt }.partition(ring));
            let least = loads.values().copied().min();
            let salt = (0..TRIES_MAX).find(|salt| loads.get(&leader_with(*salt)).copied() == least).unwrap_or(0);
            *loads.entry(leader_with(salt)).or_default() += 1;
            salts.push(salt);
        }
        if salts.iter().any(|salt| *salt != 0) {
            self.0.insert(stream, salts);
        }
    }

    /// Forgets the streams that have been dropped.
    pub fn retain(&mut self, exists: impl Fn(TableId) -> bool) {
        self.0.retain(|stream, _| exists(*stream));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ring::Member;
    use crate::ring::claim::claim;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn no_node_leads_more_than_its_share_of_a_stream(nodes in 3..40_u16, shards in 1..64_u16, stream in 1..999_u32) {
            let member = |at| Member { id: NodeId::new(&format!("n{at}")).unwrap(), zone: None, weight: 1 };
            let topology = Topology::settled(claim(None, &Vec::from_iter((0..nodes).map(member)), 256, 3).unwrap());
            let mut places = ShardPlaces::default();
            places.choose(TableId(stream), shards, &topology, 3);
            let mut led = BTreeMap::<_, u16>::new();
            for shard in 0..shards {
                let partition = places.of(TableId(stream), shard).partition(topology.ring());
                *led.entry(topology.sequencer(partition, 3)).or_default() += 1;
            }
            prop_assert_eq!(led.into_values().max(), Some(shards.div_ceil(nodes)));
            prop_assert_eq!(places.of(TableId(stream), 0).key(5), shard_key(stream, 0, 5));
        }
    }

    #[test]
    fn a_stream_without_salts_has_the_keys_of_released_versions() {
        let key = ShardPlaces::default().of(TableId(7), 3).key(0);
        assert_eq!(key.partition, KeyValue::S("7/3".to_owned()));
    }
}
