//! The example of a triggers file in `docs/use/triggers.md` works as the page shows.
//! `in_memory::handlers` runs the opening example.

use crate::support::cluster::Cluster;
use crate::support::pages::{Terminal, read, steps};
use crate::support::receiver::{Receiver, TriggersFile};

const DOCUMENTED: &str = "http://127.0.0.1:9000";

#[test]
fn the_receiver_gets_the_order_but_not_its_payment() {
    let (page, receiver) = (read("docs/use/triggers.md"), Receiver::start());
    let shown = page.split("```").find_map(|block| block.strip_prefix("toml\n")).expect("a file");
    let file = TriggersFile::new(&shown.replace(DOCUMENTED, &receiver.url));
    let cluster = Cluster::start_with(1, &[("streams.triggers_file", file.path())]);
    let mut terminal = Terminal::open([(cluster.nodes[0].bridge.clone(), cluster.nodes[0].http.clone())]);
    terminal.redirect(DOCUMENTED, &receiver.url);
    let (_, sections) = page.split_once("\n## ").expect("a section");
    terminal.follow(&steps(sections)).unwrap_or_else(|failure| panic!("{failure}"));
    let records = receiver.accepted("/2015-03-31/functions/function/invocations");
    assert!(
        matches!(&records[..], [record] if record["dynamodb"]["NewImage"]["state"]["S"] == "placed"),
        "{records:?}"
    );
}
