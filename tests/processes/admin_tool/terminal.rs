//! The program at a terminal, which `script` of util-linux provides.

mod needs_script {
    use std::io::{Read as _, Write as _};
    use std::process::{Command, Stdio};

    use super::super::sql::script;
    use crate::support::cluster::{Cluster, Node, ask};

    const ASK_FOR_CURSOR: &str = "\x1b[6n";

    /// Types each text once the screen shows its cue. Returns the screen and the exit code.
    fn at_terminal(node: &Node, arguments: &str, typed: &[(&str, &str)]) -> (String, Option<i32>) {
        let program = env!("CARGO_BIN_EXE_slipring-admin");
        let line =
            format!("stty rows 40 cols 200; timeout --foreground 60 {program} --connect {} {arguments}", node.bridge);
        let mut command = Command::new("script");
        command.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let home = node.log.parent().expect("a folder");
        let mut terminal = command.env("HOME", home).env("XDG_STATE_HOME", home).spawn().expect("`script` starts");
        let mut keyboard = terminal.stdin.take().expect("a pipe");
        let (mut screen, mut typed, mut is_cued) = (String::new(), typed.iter().peekable(), false);
        for byte in std::io::BufReader::new(terminal.stdout.take().expect("a pipe")).bytes() {
            screen.push(byte.expect("a byte").into());
            is_cued |= typed.peek().is_some_and(|(cue, _)| screen.ends_with(cue));
            // The line editor asks this when it is ready for a line.
            if screen.ends_with(ASK_FOR_CURSOR) {
                let text = typed.next_if(|_| std::mem::take(&mut is_cued)).map_or("", |(_, text)| text);
                keyboard.write_all(format!("\x1b[1;1R{text}").as_bytes()).expect("the terminal reads");
            }
        }
        (screen, terminal.wait().expect("it ends").code())
    }

    #[test]
    #[ignore = "needs `script` of util-linux"]
    fn the_lines_that_are_pasted_behind_a_failure_are_not_run() {
        let cluster = Cluster::start(1);
        let node = &cluster.nodes[0];
        let pasted = "put kv a {}\rput kv b {}\rbackup create before\rtruncate kv --confirm kv\rdelete kv a";
        let typed = [("connected to", pasted), ("was not run", "\rput kv c {}\rexit\r")];
        let (screen, exit) = at_terminal(node, "", &typed);
        assert_eq!((exit, ask(node, &["count", "kv"])["items"].as_u64()), (Some(0), Some(3)), "{screen}");
    }

    #[test]
    #[ignore = "needs `script` of util-linux"]
    fn a_command_that_shows_only_a_screenful_says_so_in_its_exit_code() {
        let cluster = Cluster::start(1);
        let node = &cluster.nodes[0];
        script(node, &String::from_iter((0..21).map(|key| format!("put kv {key} {{}}\n"))));
        for (arguments, items, exit) in
            [("scan kv", 20, 10), ("scan kv --limit 20", 20, 0), ("scan kv --limit 30", 21, 0)]
        {
            let (screen, code) = at_terminal(node, arguments, &[]);
            assert_eq!((screen.matches(r#""key""#).count(), code), (items, Some(exit)), "{screen}");
        }
    }
}
