//! The examples and the procedure of `docs/operate/sites.md` work as they are printed.

use super::playground::Nodes;
use crate::support::cluster::{PRODUCTION_TIMEOUT, ask};
use crate::support::dynamodb::create_table;
use crate::support::orders::{TABLE, put_all};
use crate::support::pages::{Step, Terminal, read, steps};
use crate::support::zones::{self, assert_survives_without, wait_until_any_zone_can_be_lost};

/// The commands for the playground, and those for a lost site.
fn sections() -> (Vec<Step>, Vec<Step>) {
    let page = read("docs/operate/sites.md");
    let (examples, procedure) = page.split_once("## A site is gone for good").expect("the procedure");
    (steps(examples), steps(procedure))
}

#[test]
#[ignore = "slow"]
fn the_examples_print_what_the_page_shows() {
    let (mut examples, _) = sections();
    let start = examples.remove(0);
    let arguments = start.command.strip_prefix("slipring-node playground ").expect("a playground");
    let arguments: Vec<&str> = arguments.split(' ').take_while(|word| *word != "--dir").collect();
    let (folder, nodes) = (tempfile::tempdir().expect("a folder"), Nodes::new(6));
    let playground = nodes.start_with(folder.path(), &arguments);
    playground.wait_until_it_says("Ctrl-C");

    let mut terminal = nodes.terminal();
    assert!(start.matches(&terminal.as_documented(&playground.said())), "{}", playground.said());
    terminal.follow(&examples).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
#[ignore = "slow"]
fn a_lost_site_is_replaced_and_another_can_then_be_lost() {
    let mut cluster = zones::prepare(&["east", "north", "west"].repeat(2), &[PRODUCTION_TIMEOUT]);
    for (node, name) in cluster.nodes.iter_mut().zip(["a", "b", "c", "d", "e", "f"]) {
        node.name = name.to_owned();
        node.set("node.name", name);
    }
    cluster.start_all();
    cluster.wait_for_feature_level();
    let a = &cluster.nodes[0];
    create_table(&a.http, TABLE);
    ask(a, &["cluster", "home", "west", "north"]);
    put_all(a, "before");
    wait_until_any_zone_can_be_lost(a);

    cluster.kill(&[2, 5]);
    for _ in 0..2 {
        let at = cluster.add_node();
        cluster.nodes[at].set("node.zone", "south");
        cluster.nodes[at].start();
        cluster.nodes[at].wait_until_waiting();
    }
    let mut terminal = Terminal::open(cluster.nodes.iter().map(|node| (node.bridge.clone(), node.http.clone())));
    terminal.follow(&sections().1).unwrap_or_else(|failure| panic!("{failure}"));

    let status = ask(&cluster.nodes[0], &["status"]);
    assert_eq!(status["members"], 6);
    assert!(status["warnings"].to_string().contains("because kv may lack writes"), "{status}");
    assert_survives_without(&mut cluster, &[0, 3], "before");
}
