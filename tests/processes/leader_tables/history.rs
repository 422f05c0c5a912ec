//! Puts, increments, conditional puts and consistent reads of a few items are linearizable while
//! nodes are killed, paused and lose their disks.
//!
//! Every write has a number of its own. A plain put begins an *era* with that number. An increment
//! or a conditional put adds 1 to the item's count, and its number to the item's *marks*. So each
//! answer shows which writes came before it, and these rules can be checked without a search:
//!
//! 1. The count equals the number of marks, and a mark is in one era only. Otherwise a write was
//!    applied twice. A write that was refused leaves no mark.
//! 2. The states of an era form a chain, in which each has all marks of the one before, and one
//!    write made each. Otherwise a write was lost, or a value that was shown was undone.
//! 3. Within an era, a request never sees less than one that had ended before it began.
//! 4. No two eras each have a request that ended before one of the other began.
//!
//! A write without an answer may take effect at any later time, or never. Times are places in one
//! order of all events, so no clock is trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rand::RngExt as _;
use serde_json::{Value, json};

use super::{TABLE, all_items, number, started, wait_for_writes, wait_until_leads};
use crate::inputs;
use crate::support::cluster::{Cluster, Node, PRODUCTION_TIMEOUT, ask};
use crate::support::dynamodb::writers::{Client, Outcome, Run, Running};

const CLIENTS: u64 = 9;

/// The content of an item. The default is that of a missing one.
#[derive(Clone, Debug, Default)]
struct State {
    era: u64,
    count: u64,
    marks: BTreeSet<u64>,
}

impl State {
    fn of(item: &Value) -> Self {
        let marks = item["marks"]["NS"].as_array().into_iter().flatten();
        let marks = marks.map(|mark| mark.as_str().expect("a text").parse::<u64>().expect("a number")).collect();
        Self { era: number(item, "era"), count: number(item, "n"), marks }
    }

    fn to_item(&self, id: &str) -> Value {
        let mut item = json!({"id": {"S": id}, "era": {"N": self.era.to_string()}, "n": {"N": self.count.to_string()}});
        if !self.marks.is_empty() {
            let marks: Vec<String> = self.marks.iter().map(u64::to_string).collect();
            item["marks"] = json!({"NS": marks});
        }
        item
    }
}

/// A request that succeeded, and the state that it read or left.
#[derive(Debug)]
struct Sighting {
    begun: u64,
    ended: u64,
    is_write: bool,
    state: State,
}

/// What all clients have seen.
#[derive(Default)]
struct History {
    events: AtomicU64,
    sightings: Mutex<BTreeMap<String, Vec<Sighting>>>,
    /// The numbers of the writes whose conditions failed.
    refused: Mutex<BTreeSet<u64>>,
}

impl History {
    /// The next place in the order of all events. The place where a write begins is its number.
    fn now(&self) -> u64 {
        self.events.fetch_add(1, Ordering::SeqCst) + 1
    }

    fn note(&self, id: &str, begun: u64, is_write: bool, state: State) {
        let sighting = Sighting { begun, ended: self.now(), is_write, state };
        self.sightings.lock().expect("no panic").entry(id.to_owned()).or_default().push(sighting);
    }

    /// Returns the answer if the request has succeeded.
    fn ask(&self, client: &mut Client, begun: u64, operation: &str, parameters: &Value) -> Option<Value> {
        let Outcome::Answered(answer) = client.ask(operation, parameters) else { return None };
        if answer.is_done() {
            return Some(answer.json());
        }
        assert_eq!(answer.error(), "ConditionalCheckFailedException", "{operation}: {}", answer.json());
        self.refused.lock().expect("no panic").insert(begun);
        None
    }

    fn read(&self, client: &mut Client, id: &str) -> Option<State> {
        let begun = self.now();
        let get = json!({"TableName": TABLE, "Key": {"id": {"S": id}}, "ConsistentRead": true});
        let state = State::of(&self.ask(client, begun, "GetItem", &get)?["Item"]);
        self.note(id, begun, false, state.clone());
        Some(state)
    }

    /// Like the other writes, this returns `Some` if it was acknowledged.
    fn put(&self, client: &mut Client, id: &str) -> Option<()> {
        let begun = self.now();
        let state = State { era: begun, ..State::default() };
        self.ask(client, begun, "PutItem", &json!({"TableName": TABLE, "Item": state.to_item(id)}))?;
        self.note(id, begun, true, state);
        Some(())
    }

    fn increment(&self, client: &mut Client, id: &str) -> Option<()> {
        let begun = self.now();
        let update = json!({
            "TableName": TABLE, "Key": {"id": {"S": id}}, "ReturnValues": "ALL_NEW",
            "UpdateExpression": "ADD n :one, marks :mark",
            "ExpressionAttributeValues": {":one": {"N": "1"}, ":mark": {"NS": [begun.to_string()]}},
        });
        let state = State::of(&self.ask(client, begun, "UpdateItem", &update)?["Attributes"]);
        assert!(state.marks.contains(&begun), "{id}: the increment {begun} returned {state:?}");
        self.note(id, begun, true, state);
        Some(())
    }

    /// Reads the item, and puts its next state unless it has changed meanwhile.
    fn put_if_unchanged(&self, client: &mut Client, id: &str) -> Option<()> {
        let mut state = self.read(client, id)?;
        let expected = json!({":era": {"N": state.era.to_string()}, ":n": {"N": state.count.to_string()}});
        let begun = self.now();
        state.count += 1;
        state.marks.insert(begun);
        let put = json!({
            "TableName": TABLE, "Item": state.to_item(id),
            "ConditionExpression": "era = :era AND n = :n", "ExpressionAttributeValues": expected,
        });
        self.ask(client, begun, "PutItem", &put)?;
        self.note(id, begun, true, state);
        Some(())
    }

    fn work(&self, mut client: Client, ids: &[String], run: &Run) {
        while run.goes_on() {
            let id = &ids[client.rng.random_range(0..ids.len())];
            let written = match client.rng.random_range(0..40_u32) {
                0 => self.put(&mut client, id),
                1..15 => self.increment(&mut client, id),
                15..25 => self.put_if_unchanged(&mut client, id),
                _ => {
                    self.read(&mut client, id);
                    None
                }
            };
            if written.is_some() {
                run.count();
            }
        }
    }
}

/// Returns the first breach of the rules among the sightings of one item.
fn check(sightings: &[Sighting], refused: &BTreeSet<u64>) -> Result<(), String> {
    let missing = Sighting { begun: 0, ended: 0, is_write: true, state: State::default() };
    let mut eras: BTreeMap<u64, Vec<&Sighting>> = BTreeMap::new();
    let mut era_of_mark: BTreeMap<u64, u64> = BTreeMap::new();
    for sighting in sightings.iter().chain([&missing]) {
        let State { era, count, marks } = &sighting.state;
        if *count != marks.len() as u64 || marks.iter().any(|mark| *era_of_mark.entry(*mark).or_insert(*era) != *era) {
            return Err(format!("a write was applied twice: {sighting:?}"));
        }
        if !marks.is_disjoint(refused) {
            return Err(format!("a refused write was applied: {sighting:?}"));
        }
        eras.entry(*era).or_default().push(sighting);
    }
    let mut spans: Vec<(u64, u64, u64)> = Vec::new();
    for (era, sightings) in eras {
        let first_end = sightings.iter().map(|sighting| sighting.ended).min().expect("a sighting");
        let last_begin = sightings.iter().map(|sighting| sighting.begun).max().expect("a sighting");
        if let Some((other, ..)) = spans.iter().find(|(_, end, begin)| *end < last_begin && first_end < *begin) {
            return Err(format!("the eras {other} and {era} each come before the other"));
        }
        spans.push((era, first_end, last_begin));
        check_era(sightings)?;
    }
    Ok(())
}

fn check_era(mut sightings: Vec<&Sighting>) -> Result<(), String> {
    // The order in which they must have taken effect: each write, and then the reads of its state.
    sightings.sort_by_key(|sighting| (sighting.state.count, !sighting.is_write, sighting.begun));
    let mut last_begin = 0;
    for (earlier, later) in sightings.iter().zip(&sightings[1..]) {
        let is_rival = later.is_write && later.state.count == earlier.state.count;
        if is_rival || !earlier.state.marks.is_subset(&later.state.marks) {
            return Err(format!("a write was lost or undone between {earlier:?} and {later:?}"));
        }
        last_begin = earlier.begun.max(last_begin);
        if later.ended < last_begin {
            return Err(format!("a request that began at {last_begin} went back behind {later:?}"));
        }
    }
    Ok(())
}

/// Returns the id of an item that this node leads while all nodes are up.
fn item_led_by(node: &Node) -> String {
    let is_led = |id: &String| ask(node, &["where", TABLE, id.as_str()])["replicas"][0]["node"] == node.name.as_str();
    (0..100).map(|at| format!("item-{at}")).find(is_led).expect("every node leads some items")
}

/// Takes a leader away, and waits until the others have taken over and acknowledged writes.
fn fail_over(cluster: &mut Cluster, at: usize, clients: &Running<()>, fault: fn(&mut Node)) {
    let witness = (at + 1) % 3;
    wait_until_leads(&cluster.nodes[witness], &cluster.nodes[at], true);
    wait_for_writes(clients);
    fault(&mut cluster.nodes[at]);
    wait_until_leads(&cluster.nodes[witness], &cluster.nodes[at], false);
    wait_for_writes(clients);
}

#[test]
#[ignore = "slow"]
fn the_history_is_linearizable_through_kills_a_pause_and_a_lost_disk() {
    let mut cluster = started(&[PRODUCTION_TIMEOUT, ("storage.durability", "\"always\"")]);
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let ids: Vec<String> = cluster.nodes.iter().map(item_led_by).collect();
    let history = Arc::new(History::default());
    let (shared, nodes) = (Arc::clone(&history), addresses.clone());
    let clients = Running::start(CLIENTS, &addresses, inputs::seed(), move |own: u64, mut any: Client, run: &Run| {
        // Each client keeps to one node. Otherwise all of them would soon wait for the paused one.
        let node = nodes[usize::try_from(own % 3).expect("a small number")].clone();
        shared.work(Client::new(vec![node], any.rng.random_range(0..u64::MAX)), &ids, run);
    });

    fail_over(&mut cluster, 0, &clients, Node::kill);
    cluster.start_all();

    // It wakes up as a deposed leader, with requests in its sockets.
    fail_over(&mut cluster, 1, &clients, |node| node.hang());
    cluster.nodes[1].go_on();
    cluster.wait_until_connected();

    fail_over(&mut cluster, 2, &clients, Node::kill);
    cluster.nodes[2].lose_disk();
    cluster.start_all();
    let refilled = &cluster.nodes[2];
    refilled.wait_until("is refilled", || ask(refilled, &["repair", "status"])["refill"].is_null());
    wait_for_writes(&clients);

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.start_all();
    wait_for_writes(&clients);
    clients.stop();

    for node in &cluster.nodes {
        let begun = history.now();
        let items = all_items(node, TABLE);
        assert_eq!(items.len(), 3);
        for (id, item) in &items {
            history.note(id, begun, false, State::of(item));
        }
        node.assert_unharmed();
    }
    let refused = history.refused.lock().expect("no panic");
    assert!(!refused.is_empty(), "the clients never got in each other's way");
    for (id, sightings) in history.sightings.lock().expect("no panic").iter() {
        assert_eq!(check(sightings, &refused), Ok(()), "{id}");
    }
}

#[test]
fn the_check_finds_each_kind_of_breach() {
    // Each request ends before the next one begins. The write with the number 9 was refused.
    let verdict = |requests: &[(bool, u64, u64, Vec<u64>)]| {
        let sighting = |(at, (is_write, era, count, marks)): (u64, (bool, u64, u64, Vec<u64>))| {
            let state = State { era, count, marks: marks.into_iter().collect() };
            Sighting { begun: 2 * at, ended: 2 * at + 1, is_write, state }
        };
        let sightings: Vec<Sighting> = (1_u64..).zip(requests.iter().cloned()).map(sighting).collect();
        check(&sightings, &BTreeSet::from([9])).err().unwrap_or_default()
    };
    let write = |era: u64, marks: &[u64]| (true, era, marks.len() as u64, marks.to_vec());
    let read = |era: u64, marks: &[u64]| (false, era, marks.len() as u64, marks.to_vec());
    assert_eq!(verdict(&[read(0, &[]), write(1, &[]), write(1, &[2]), read(1, &[2, 3]), write(4, &[])]), "");
    for (requests, breach) in [
        (vec![(false, 1, 2, vec![2])], "applied twice"),
        (vec![read(1, &[2]), read(3, &[2])], "applied twice"),
        (vec![read(1, &[9])], "refused write"),
        (vec![write(1, &[2]), write(1, &[3])], "lost or undone"),
        (vec![read(1, &[2]), read(1, &[3, 4])], "lost or undone"),
        (vec![write(1, &[2]), read(1, &[])], "went back"),
        (vec![write(1, &[]), write(2, &[]), read(1, &[])], "each come before"),
        (vec![write(1, &[]), read(0, &[])], "each come before"),
    ] {
        let said = verdict(&requests);
        assert!(said.contains(breach), "{requests:?}: {said}");
    }
}
