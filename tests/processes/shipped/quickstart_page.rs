//! The commands of `docs/quickstart.md` print what the page shows. The tests in `playground` cover
//! the sections that restart the playground and add a node.

use super::opening_examples::on_a_playground;
use crate::support::pages::{Step, read, steps};

/// The commands above the section that kills a node, and those of the application at the end.
fn sections() -> (Vec<Step>, Vec<Step>) {
    let page = read("docs/quickstart.md");
    let (basics, rest) = page.split_once("## Kill a node").expect("a section that kills a node");
    let (_, application) = rest.split_once("## A small application").expect("a section with an application");
    let (basics, application) = (steps(basics), steps(application));
    assert!(basics.len() > 6 && application.len() > 2, "the page has lost its commands");
    (basics, application)
}

mod needs_curl {
    use super::{on_a_playground, sections};

    #[test]
    #[ignore = "needs curl"]
    fn items_are_written_read_and_merged_as_the_page_shows() {
        on_a_playground(|terminal| terminal.follow(&sections().0)).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

mod needs_python {
    use super::{on_a_playground, sections};
    use crate::support::cluster::lease_port_range;

    #[test]
    #[ignore = "needs Python and curl"]
    fn the_guest_book_works_as_the_page_shows() {
        let lease = lease_port_range(1);
        let port = lease[0].port;
        // The terminal replaces the addresses in a command, but not the script's defaults.
        let with_addresses = format!("guestbook.py --port {port} 127.0.0.1:8000 127.0.0.1:8001 127.0.0.1:8002");
        let (_, mut steps) = sections();
        for step in &mut steps {
            step.command = step.command.replace("guestbook.py", &with_addresses);
        }
        let outcome = on_a_playground(|terminal| {
            terminal.redirect("127.0.0.1:7490", &format!("127.0.0.1:{port}"));
            terminal.follow(&steps)
        });
        outcome.unwrap_or_else(|failure| panic!("{failure}"));
    }
}
