//! Changes of one item through all nodes: a counter counts each increment once, and a lock has one
//! holder.
//!
//! Nodes are killed and come back, also the one that puts the changes of an item in order. Clients
//! notice no more than requests without an answer.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::inputs;
use crate::support::cluster::{Cluster, LONG_TIMEOUT, Node, PRODUCTION_TIMEOUT};
use crate::support::dynamodb::writers::{Client, Outcome, Run, Running};
use crate::support::dynamodb::{create_lww_table, create_table, item};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

const TABLE: &str = "turns";

fn settings(kills: u64) -> (u64, u64) {
    let (seed, kills) = (inputs::seed(), inputs::setting("SLIPRING_TEST_KILLS", kills));
    println!(
        "again: SLIPRING_TEST_SEED={seed} SLIPRING_TEST_KILLS={kills} cargo test --test processes dynamodb_api::changes_in_turn -- --include-ignored"
    );
    (seed, kills)
}

fn started(timeout: (&str, &str)) -> (Cluster, Vec<String>) {
    started_with(timeout, |node, table| create_table(&node.http, table))
}

fn started_with(timeout: (&str, &str), create: fn(&Node, &str)) -> (Cluster, Vec<String>) {
    let cluster = Cluster::start_with(3, &[timeout, ("storage.durability", "\"always\"")]);
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    create(&cluster.nodes[0], TABLE);
    (cluster, addresses)
}

/// Kills the nodes with these places in turn, each time after some acknowledged requests, and
/// starts them again.
fn kill_in_turn<T: Send + 'static>(
    cluster: &mut Cluster,
    victims: &[usize],
    running: &Running<T>,
    kills: u64,
    seed: u64,
) {
    let mut rng = StdRng::seed_from_u64(seed);
    let wait = |cluster: &Cluster, more: u64| {
        let moment = running.done() + more;
        cluster.nodes[0].wait_until("and the others answer", || running.done() >= moment);
    };
    for victim in victims.iter().cycle().take(usize::try_from(kills).expect("a small number")) {
        wait(cluster, rng.random_range(1..100));
        cluster.nodes[*victim].kill();
        if rng.random_bool(0.5) {
            wait(cluster, rng.random_range(1..50));
        }
        cluster.nodes[*victim].start();
        if rng.random_bool(0.8) {
            cluster.nodes[*victim].wait_until_ready();
        }
    }
}

fn increment(client: &mut Client) -> Outcome {
    let added = json!({
        "TableName": TABLE, "Key": {"id": {"S": "counter"}}, "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}},
    });
    client.ask("UpdateItem", &added)
}

fn counted(address: &str) -> u64 {
    item(address, TABLE, "counter")["n"]["N"].as_str().map_or(0, |number| number.parse().expect("a number"))
}

#[test]
fn sixty_four_clients_increment_one_counter_exactly() {
    const CLIENTS: u64 = 64;
    const EACH: u64 = 25;
    let (seed, _) = settings(0);
    let (_cluster, addresses) = started(LONG_TIMEOUT);
    let work = |_, mut client: Client, run: &Run| {
        for _ in 0..EACH {
            match increment(&mut client) {
                Outcome::Answered(answer) => assert!(answer.is_done(), "{}", String::from_utf8_lossy(&answer.body)),
                Outcome::Unknown | Outcome::NotSent => panic!("all nodes live, and yet there is no answer"),
            }
            run.count();
        }
    };
    Running::start(CLIENTS, &addresses, seed, work).stop();
    for address in &addresses {
        assert_eq!(counted(address), CLIENTS * EACH, "through {address}");
    }
}

/// What a client knows in the end: increments and members that it sent, and those that were
/// acknowledged.
#[derive(Default)]
struct Account {
    increments: u64,
    increments_acknowledged: u64,
    members: BTreeSet<String>,
    members_acknowledged: BTreeSet<String>,
}

/// Increments the counter, and adds a member to a set, in turn.
fn change_on(number: u64, mut client: Client, run: &Run) -> Account {
    let mut account = Account::default();
    while run.goes_on() {
        account.increments += 1;
        if let Outcome::Answered(answer) = increment(&mut client) {
            assert!(answer.is_done(), "{}", String::from_utf8_lossy(&answer.body));
            account.increments_acknowledged += 1;
            run.count();
        }
        let member = format!("{number}-{}", account.members.len());
        let added = json!({
            "TableName": TABLE, "Key": {"id": {"S": "set"}}, "UpdateExpression": "ADD members :m",
            "ExpressionAttributeValues": {":m": {"SS": [member]}},
        });
        account.members.insert(member.clone());
        if let Outcome::Answered(answer) = client.ask("UpdateItem", &added) {
            assert!(answer.is_done(), "{}", String::from_utf8_lossy(&answer.body));
            account.members_acknowledged.insert(member);
            run.count();
        }
    }
    account
}

#[test]
#[ignore = "slow"]
fn acknowledged_increments_survive_node_kills() {
    counts_while_nodes_are_killed(started(PRODUCTION_TIMEOUT));
}

#[test]
fn an_lww_table_counts_what_was_acknowledged_while_nodes_are_killed() {
    counts_while_nodes_are_killed(started_with(LONG_TIMEOUT, create_lww_table));
}

fn counts_while_nodes_are_killed((mut cluster, addresses): (Cluster, Vec<String>)) {
    let (seed, kills) = settings(8);
    let running = Running::start(32, &addresses, seed, change_on);
    kill_in_turn(&mut cluster, &[0, 1, 2], &running, kills, seed);
    let accounts = running.stop();
    cluster.start_all();

    let sum = |of: fn(&Account) -> u64| accounts.iter().map(of).sum::<u64>();
    let (sent, acknowledged) = (sum(|one| one.increments), sum(|one| one.increments_acknowledged));
    let all =
        |of: fn(&Account) -> &BTreeSet<String>| -> BTreeSet<String> { accounts.iter().flat_map(of).cloned().collect() };
    let (members, members_acknowledged) = (all(|one| &one.members), all(|one| &one.members_acknowledged));
    let of_set = (members_acknowledged.len(), members.len());
    println!("{acknowledged} of {sent} increments and {} of {} members acknowledged", of_set.0, of_set.1);
    for address in &addresses {
        let found = counted(address);
        assert!((acknowledged..=sent).contains(&found), "{acknowledged} to {sent}, but {found} through {address}");
        let found: BTreeSet<String> =
            serde_json::from_value(item(address, TABLE, "set")["members"]["SS"].take()).unwrap_or_default();
        let lost: Vec<&String> = members_acknowledged.difference(&found).collect();
        assert!(lost.is_empty(), "{} of {} members are lost: {lost:?}", lost.len(), of_set.0);
        assert!(found.is_subset(&members), "nobody added {:?}", found.difference(&members).next());
    }
    assert!(acknowledged > kills);
}

/// What the clients of a lock share: the client that holds it, and the names under which no client
/// will ever hold it.
#[derive(Default)]
struct Lock {
    inside: AtomicU64,
    entered: AtomicU64,
    given_up: Mutex<BTreeSet<String>>,
}

impl Lock {
    /// Takes the lock under a new name, does nothing inside, and lets it go.
    fn use_once(&self, name: &str, client: &mut Client) -> bool {
        let take = json!({
            "TableName": TABLE, "Item": {"id": {"S": "lock"}, "holder": {"S": name}}, "ConditionExpression": "attribute_not_exists(id)",
        });
        match client.ask("PutItem", &take) {
            Outcome::Answered(answer) if answer.is_done() => {}
            Outcome::Answered(answer) => {
                assert_eq!(answer.error(), "ConditionalCheckFailedException");
                self.let_go_of_what_was_given_up(client);
                return false;
            }
            Outcome::Unknown => {
                // It may be taken, or become so later. A client that finds this name in the lock
                // lets it go.
                self.given_up.lock().expect("no panic").insert(name.to_owned());
                return false;
            }
            Outcome::NotSent => return false,
        }
        let others = self.inside.fetch_add(1, Ordering::SeqCst);
        assert_eq!(others, 0, "{name} holds the lock, and so does somebody else");
        self.entered.fetch_add(1, Ordering::SeqCst);
        std::thread::yield_now();
        self.inside.fetch_sub(1, Ordering::SeqCst);
        self.release(name, client);
        true
    }

    /// Lets the lock go for sure, which takes an answer.
    fn release(&self, name: &str, client: &mut Client) {
        let mut is_certain = true;
        loop {
            match self.try_release(name, client) {
                Outcome::Answered(answer) if answer.is_done() => return,
                Outcome::Answered(answer) => {
                    assert_eq!(answer.error(), "ConditionalCheckFailedException");
                    assert!(!is_certain, "{name} holds the lock, and somebody else has taken it");
                    return;
                }
                // It may have been let go.
                Outcome::Unknown => is_certain = false,
                Outcome::NotSent => {}
            }
        }
    }

    fn try_release(&self, name: &str, client: &mut Client) -> Outcome {
        let release = json!({
            "TableName": TABLE, "Key": {"id": {"S": "lock"}}, "ConditionExpression": "holder = :me", "ExpressionAttributeValues": {":me": {"S": name}},
        });
        client.ask("DeleteItem", &release)
    }

    fn let_go_of_what_was_given_up(&self, client: &mut Client) {
        let asked = json!({"TableName": TABLE, "Key": {"id": {"S": "lock"}}, "ConsistentRead": true});
        let Outcome::Answered(answer) = client.ask("GetItem", &asked) else { return };
        let found = answer.json();
        let Some(holder) = found["Item"]["holder"]["S"].as_str() else { return };
        if self.given_up.lock().expect("no panic").contains(holder) {
            // Whatever becomes of this, a client will look again.
            let _ = self.try_release(holder, client);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_conditional_put_as_a_lock_has_one_holder_while_nodes_are_killed() {
    let (seed, kills) = settings(8);
    let (mut cluster, addresses) = started(PRODUCTION_TIMEOUT);
    let lock = Arc::new(Lock::default());
    let shared = Arc::clone(&lock);
    let work = move |number: u64, mut client: Client, run: &Run| {
        for attempt in 0_u64.. {
            if !run.goes_on() {
                break;
            }
            if shared.use_once(&format!("{number}-{attempt}"), &mut client) {
                run.count();
            }
        }
    };
    let running = Running::start(8, &addresses, seed, work);
    kill_in_turn(&mut cluster, &[0, 1, 2], &running, kills, seed);
    running.stop();
    println!("the lock was taken {} times", lock.entered.load(Ordering::SeqCst));
    assert!(lock.entered.load(Ordering::SeqCst) > kills, "the lock is taken and let go");
    cluster.start_all();
    cluster.nodes.iter().for_each(Node::assert_unharmed);
}
