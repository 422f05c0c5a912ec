//! The page that a browser shows for a node's address, with the node's state and example commands.

use std::fmt::Write as _;

/// Renders the page. `url` is the address that the client used. `held_up` is the reason why the
/// node is not serving, if any.
pub(super) fn front_page(url: &str, held_up: Option<&str>) -> String {
    let url = escaped(url);
    let state = match held_up {
        None => "It serves.".to_owned(),
        Some(why) => format!("It does not serve now: {}.", escaped(why)),
    };
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>Slipring</title>\n\
         <style>body{{font:1rem/1.5 system-ui,sans-serif;max-width:44rem;margin:3rem auto;padding:0 1rem}}\
         pre{{background:#8882;padding:.6rem;overflow:auto}}</style>\n\
         <h1>Slipring</h1>\n<p>This is a node of a Slipring cluster. {state}</p>\n"
    );
    let ways = [
        (
            "The DynamoDB API, for any client of DynamoDB",
            format!("aws dynamodb list-tables --endpoint-url {url} --region us-east-1"),
        ),
        (
            "The KV API, for everything that speaks HTTP",
            format!("curl -X PUT {url}/kv/kv/greeting -d '{{\"text\": \"hello\"}}'\ncurl {url}/kv/kv/greeting"),
        ),
        ("The admin program, on the machine of a node", "slipring-admin status".to_owned()),
    ];
    for (what, command) in ways {
        // Writing into a string cannot fail.
        let _ = write!(page, "<p>{what}:</p>\n<pre>{command}</pre>\n");
    }
    page.push_str(
        "<p>For machines: <a href=\"/health\">/health</a>, <a href=\"/metrics\">/metrics</a>.</p>\n</html>\n",
    );
    page
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::front_page;

    #[test]
    fn the_page_shows_the_state_and_example_commands() {
        let page = front_page("http://db.local:8000", None);
        assert!(page.contains("It serves.") && page.contains("curl http://db.local:8000/kv/kv/greeting"), "{page}");
        let page = front_page("a", Some("waiting for b"));
        assert!(page.contains("It does not serve now: waiting for b."), "{page}");
    }

    #[test]
    fn the_host_is_html_escaped() {
        let page = front_page("<script>alert(1)</script>", None);
        assert!(!page.contains("<script>"), "{page}");
    }
}
