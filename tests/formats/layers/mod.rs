//! Keeps the architecture true: which files may import each other, what core code must not touch,
//! and how files look. `packages` checks the manifests.
//!
//! Every rule reads `src/`. A violation says where it is and what to do. What has a good reason to
//! break a rule stands in [`EXCEPTIONS`]. An exception that nothing needs any more fails the test.

mod packages;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

use source::{Source, listed_modules, read_all, word};

/// Modules that a simulation runs in virtual time, with chance from a seed.
const CORE: &[&str] = &["actors", "memory", "messages", "wire", "dynamo", "item", "consensus", "metadata", "sim"];

/// Modules that are nothing but values.
const PURE: &[&str] = &["access", "dynamo", "item", "consensus", "metadata"];

/// The only file that names all actors.
const ASSEMBLY: &str = "src/actors/assembly/";

/// A file with more lines, without its tests, gets a second look. If it tells one story, it stays
/// whole and gets an exception.
const FILE_LINES_MAX: usize = 800;

/// No line of a comment is wider. `rustfmt` does not wrap comments.
const COMMENT_COLUMNS_MAX: usize = 100;

/// A file that may break a rule.
struct Exception {
    path: &'static str,
    rule: Rule,
    /// What in the file is meant: the violation must contain it.
    about: &'static str,
    reason: &'static str,
}

/// This list may only shrink, but for long files that tell one story.
const EXCEPTIONS: &[Exception] = &[
    Exception {
        path: "src/actors/bridge/bridge_listener.rs",
        rule: Rule::ActorsKnowNoActors,
        about: "BridgeSession",
        reason: "a parent starts its children: one session per connection",
    },
    Exception {
        path: "src/actors/bridge/links.rs",
        rule: Rule::ActorsKnowNoActors,
        about: "Peer",
        reason: "a parent starts its children: one link per member",
    },
    Exception {
        path: "src/actors/cluster/mod.rs",
        rule: Rule::ActorsKnowNoActors,
        about: "Peer",
        reason: "the handle holds the links, whose one generic handler takes every request",
    },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rule {
    ValuesArePure,
    CoreIsRepeatable,
    ActorsKnowNoActors,
    FileLength,
    CommentWidth,
    NoCircles,
    EveryFileIsListed,
    NothingIsSilenced,
}

struct Violation {
    rule: Rule,
    path: String,
    line: usize,
    what: String,
    remedy: &'static str,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rule, path, line, what, remedy } = self;
        write!(f, "{path}:{line}: {rule:?}: {what}\n      {remedy}")
    }
}

/// What a rule has found in one file.
struct Report<'a> {
    rule: Rule,
    source: &'a Source,
    violations: &'a mut Vec<Violation>,
}

impl Report<'_> {
    fn at(&mut self, offset: usize, what: String, remedy: &'static str) {
        self.at_line(self.source.line(offset), what, remedy);
    }

    fn at_line(&mut self, line: usize, what: String, remedy: &'static str) {
        self.violations.push(Violation { rule: self.rule, path: self.source.path.clone(), line, what, remedy });
    }

    /// One violation for each place of each word.
    fn words(&mut self, words: &[&str], remedy: &'static str) {
        for banned in words {
            for at in self.source.places(banned) {
                self.at(at, format!("`{banned}`"), remedy);
            }
        }
    }
}

/// The rules that say how files look.
const STYLE_RULES: [Rule; 2] = [Rule::FileLength, Rule::CommentWidth];

#[test]
fn the_architecture_is_as_documented() {
    assert_rules_hold(|rule| !STYLE_RULES.contains(&rule));
}

#[test]
#[ignore = "a lint, which scripts/test runs"]
fn files_are_short_and_comments_are_narrow() {
    assert_rules_hold(|rule| STYLE_RULES.contains(&rule));
}

fn assert_rules_hold(is_checked: impl Fn(Rule) -> bool) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let sources = read_all(root, "src");
    assert!(sources.len() > 50, "src/ is not where it is looked for");
    let mut violations = violations(&sources);
    violations.retain(|violation| is_checked(violation.rule));
    let mut stale = Vec::new();
    for exception in EXCEPTIONS.iter().filter(|exception| is_checked(exception.rule)) {
        let covered = |violation: &Violation| {
            violation.path == exception.path
                && violation.rule == exception.rule
                && violation.what.contains(exception.about)
        };
        if !violations.iter().any(covered) {
            stale.push(format!(
                "{}: {:?} about `{}` ({}): nothing needs this exception any more, remove it from EXCEPTIONS",
                exception.path, exception.rule, exception.about, exception.reason
            ));
        }
        violations.retain(|violation| !covered(violation));
    }
    let mut complaints: Vec<String> = violations.iter().map(ToString::to_string).collect();
    complaints.extend(stale);
    assert!(complaints.is_empty(), "{} complaint(s):\n\n  {}\n", complaints.len(), complaints.join("\n\n  "));
}

/// The rule `NoCircles` finds only pairs of files.
#[test]
fn the_modules_of_the_console_form_no_circle() {
    let mut imports: Vec<(String, String)> = Vec::new();
    for source in read_all(Path::new(env!("CARGO_MANIFEST_DIR")), "src/console") {
        let path = source.module_path();
        let Some(module) = path.get(1) else { continue };
        let mut used = source.names_after("crate::console::");
        if path.len() == 2 {
            used.extend(source.names_after("super::"));
        }
        imports.extend(used.into_iter().filter(|(_, name)| name != module).map(|(_, name)| (module.to_string(), name)));
    }
    assert!(imports.contains(&("state".to_owned(), "simulator".to_owned())));
    // An import of a module that imports nothing is in no circle.
    while let Some(at) = imports.iter().position(|(_, used)| imports.iter().all(|(user, _)| user != used)) {
        imports.swap_remove(at);
    }
    assert_eq!(imports, []);
}

fn violations(sources: &[Source]) -> Vec<Violation> {
    let mut violations = Vec::new();
    let (actors, listed) = (actor_types(sources), listed_files(sources));
    for source in sources {
        let mut check = |rule: Rule, check: &dyn Fn(&Source, &mut Report<'_>)| {
            check(source, &mut Report { rule, source, violations: &mut violations });
        };
        check(Rule::CommentWidth, &comment_width);
        check(Rule::NothingIsSilenced, &nothing_is_silenced);
        check(Rule::EveryFileIsListed, &|source, report| every_file_is_listed(source, &listed, report));
        if source.is_test {
            continue;
        }
        check(Rule::FileLength, &file_length);
        check(Rule::NoCircles, &|source, report| no_circles(source, sources, report));
        if PURE.contains(&source.top()) {
            check(Rule::ValuesArePure, &values_are_pure);
        }
        if CORE.contains(&source.top()) {
            check(Rule::CoreIsRepeatable, &core_is_repeatable);
        }
        check(Rule::CoreIsRepeatable, &selects_are_biased);
        if source.top() == "actors" && !source.path.starts_with(ASSEMBLY) {
            check(Rule::ActorsKnowNoActors, &|source, report| actors_know_no_actors(source, &actors, report));
        }
    }
    violations
}

fn values_are_pure(_: &Source, report: &mut Report<'_>) {
    report.words(&["actix", "tokio"], "a decision is a value: it has no actor and waits for nothing");
    report.words(&["Instant", "SystemTime"], "time is an argument (`now_ms`)");
    report.words(
        &["std::fs", "std::net", "std::thread", "std::env"],
        "a decision does no I/O: take what was read as an argument",
    );
    report.words(
        &["thread_rng", "rand::rng", "rand::random", "OsRng", "getrandom", "new_v4"],
        "chance is an argument (`rng`)",
    );
}

fn core_is_repeatable(source: &Source, report: &mut Report<'_>) {
    report.words(
        &["Arbiter::new", "SyncArbiter"],
        "actors run where assembly puts them: the simulator puts all of them on one thread",
    );
    report.words(
        &["SystemRegistry", "SystemService", "ArbiterService", "Supervised", "Supervisor", "from_registry"],
        "no registry and no supervisor: use the `Cluster` handle",
    );
    let remedy = "time is virtual in a simulation: tokio::time, or the WallClock argument";
    for (at, name) in source.names_after("std::time::") {
        if matches!(name.as_str(), "Instant" | "SystemTime") {
            report.at(at, format!("`std::time::{name}`"), remedy);
        }
    }
    report.words(&["SystemTime::now"], remedy);
    report.words(
        &["thread_rng", "rand::rng", "rand::random", "OsRng", "getrandom", "new_v4"],
        "chance comes from the seeded rng that assembly passes on",
    );
    report.words(
        &["HashMap", "HashSet"],
        "its order differs from run to run: BTreeMap, BTreeSet, or an index that is never walked",
    );
    report.words(&["watch::channel"], "waiters wake in any order: send each of them a message");
}

/// An unbiased `select!` draws its branch at random.
fn selects_are_biased(source: &Source, report: &mut Report<'_>) {
    for needle in ["select!", "select_biased!"] {
        for at in source.places(needle) {
            let inside = source.code[at + needle.len()..].trim_start().trim_start_matches(['{', '(']).trim_start();
            if !inside.starts_with("biased;") {
                report.at(
                    at,
                    format!("`{needle}` without `biased;`"),
                    "begin it with `biased;` and order the branches",
                );
            }
        }
    }
}

/// The actor types by the name of their file's module.
fn actor_types(sources: &[Source]) -> BTreeMap<String, Vec<String>> {
    let mut types: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for source in sources.iter().filter(|source| source.top() == "actors" && !source.is_test) {
        let module = source.module_path().last().copied().unwrap_or_default().to_owned();
        let names = source.names_after("impl Actor for ").into_iter().map(|(_, name)| name);
        types.entry(module).or_default().extend(names);
    }
    types
}

fn actors_know_no_actors(source: &Source, actors: &BTreeMap<String, Vec<String>>, report: &mut Report<'_>) {
    let own = source.module_path().last().copied().unwrap_or_default();
    for (module, types) in actors.iter().filter(|(module, _)| *module != own) {
        let prefix = format!("::{module}::");
        for (at, name) in source.names_after(&prefix).into_iter().filter(|(_, name)| types.contains(name)) {
            let remedy = "send the message through the `Cluster` handle, which finds its receiver";
            report.at(at, format!("the actor `{name}` of {module}.rs is named"), remedy);
        }
    }
}

/// Files of one folder that need each other are one file, or what both need is a third.
fn no_circles(source: &Source, sources: &[Source], report: &mut Report<'_>) {
    let siblings = sources.iter().filter(|other| !other.is_test && other.path > source.path);
    for sibling in siblings.filter(|other| are_siblings(source, other)) {
        if let (Some(at), Some(_)) = (place_of_use(source, sibling, sources), place_of_use(sibling, source, sources)) {
            let name = sibling.path.rsplit('/').next().unwrap_or_default();
            let remedy = "give what both need a file of its own, or make one file of the two";
            report.at(at, format!("{name} and this file import each other"), remedy);
        }
    }
}

fn are_siblings(one: &Source, other: &Source) -> bool {
    let (one, other) = (one.module_path(), other.module_path());
    let parent = |path: &[&str]| path.split_last().map(|(_, parent)| parent.join("::"));
    one.len() > 1 && one != other && parent(&one) == parent(&other)
}

/// Where `source` names something of its `sibling`: by its module, or by what their parent passes
/// on.
fn place_of_use(source: &Source, sibling: &Source, sources: &[Source]) -> Option<usize> {
    let path = sibling.module_path();
    let (name, parent) = path.split_last()?;
    let mut names = vec![(*name).to_owned()];
    if let Some(parent) = sources.iter().find(|other| other.module_path() == parent) {
        names.extend(parent.names_after(&format!("pub use {name}::")).into_iter().map(|(_, name)| name));
    }
    let package_root = format!("src/{}/lib.rs", source.top());
    let is_in_package = sources.iter().any(|other| other.path == package_root);
    let in_crate = if is_in_package { &parent[1..] } else { parent };
    let absolute = ["crate"].iter().chain(in_crate).map(|part| format!("{part}::")).collect::<String>();
    let found = ["super::", &absolute].into_iter().flat_map(|prefix| source.names_after(prefix));
    let is_further_up = |at: usize| source.code[..at].ends_with("super::");
    found.into_iter().find(|(at, found)| names.contains(found) && !is_further_up(*at)).map(|(at, _)| at)
}

fn file_length(source: &Source, report: &mut Report<'_>) {
    let code = source.code.trim_end();
    let lines = code.lines().count();
    if lines > FILE_LINES_MAX {
        let remedy = "give a second idea a file of its own; a file with one idea gets a line in EXCEPTIONS";
        report.at_line(lines, format!("{lines} lines without tests, {FILE_LINES_MAX} are allowed"), remedy);
    }
}

fn comment_width(source: &Source, report: &mut Report<'_>) {
    for (at, line) in source.text.lines().enumerate().filter(|(_, line)| line.trim_start().starts_with("//")) {
        let columns = line.chars().count();
        if columns > COMMENT_COLUMNS_MAX {
            report.at_line(at + 1, format!("a comment of {columns} columns"), "wrap it at 100 columns");
        }
    }
}

/// The roots of the crates, and the files that some `mod` can mean.
fn listed_files(sources: &[Source]) -> BTreeSet<String> {
    let manifest = include_str!("../../../Cargo.toml");
    let programs = manifest.lines().filter_map(|line| line.strip_prefix("path = \"")?.strip_suffix('"'));
    let modules = sources.iter().flat_map(listed_modules).flat_map(|listed| listed.candidates);
    let libraries = sources.iter().map(|source| source.path.as_str()).filter(|path| path.ends_with("/lib.rs"));
    programs.chain(libraries).map(str::to_owned).chain(modules).collect()
}

fn every_file_is_listed(source: &Source, listed: &BTreeSet<String>, report: &mut Report<'_>) {
    if !listed.contains(&source.path) {
        report.at_line(1, "no module lists this file".to_owned(), "add `mod …;` where it belongs, or delete it");
    }
}

fn nothing_is_silenced(_: &Source, report: &mut Report<'_>) {
    report.words(&["todo!", "unimplemented!"], "finish it, or return an error that says so");
    report.words(&["#[allow(", "#![allow("], "use #[expect(…, reason = \"…\")], which goes stale by itself");
}

/// Most rules do not apply to tests, but this one does.
#[test]
fn no_test_is_unfinished() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut violations = Vec::new();
    for source in read_all(root, "tests") {
        let mut report = Report { rule: Rule::NothingIsSilenced, source: &source, violations: &mut violations };
        report.words(&["todo!", "unimplemented!"], "finish it");
    }
    let complaints: Vec<String> = violations.iter().map(ToString::to_string).collect();
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}

/// The remedy, if this line begins with an attribute that no file may have.
fn forbidden_attribute(line: &str) -> Option<&'static str> {
    let attribute: String = line.split_whitespace().collect();
    if attribute.starts_with("#[ignore]") || attribute.starts_with("#[ignore=\"\"]") {
        return Some("say what the test needs: #[ignore = \"needs Docker\"]");
    }
    attribute.starts_with("#[path=").then_some("put the file where its module is")
}

/// Reads the text of each file, because `Source::code` omits inline test modules.
#[test]
fn every_ignored_test_has_a_reason_and_no_module_has_a_path() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut complaints = Vec::new();
    for source in ["src", "tests", "examples"].into_iter().flat_map(|folder| read_all(root, folder)) {
        for (number, line) in (1..).zip(source.text.lines()) {
            complaints.extend(forbidden_attribute(line).map(|remedy| format!("{}:{number}: {remedy}", source.path)));
        }
    }
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}

#[test]
fn forbidden_attributes_are_recognized() {
    for line in ["#[ignore]", "    #[ignore = \"\"]", "#[path = \"a.rs\"]"] {
        assert!(forbidden_attribute(line).is_some(), "{line}");
    }
    assert_eq!(forbidden_attribute("#[ignore = \"needs Docker\"]"), None);
}

/// A rule that finds nothing proves nothing unless it can find something.
mod the_rules_can_fail {
    use super::source::Source;
    use super::{COMMENT_COLUMNS_MAX, FILE_LINES_MAX, Rule, violations};

    /// The rules that `code` breaks as the file `path`, which is listed.
    fn broken(path: &str, code: &str) -> Vec<Rule> {
        let source = |path: &str, text: &str| Source {
            path: path.to_owned(),
            text: text.to_owned(),
            code: text.to_owned(),
            is_test: false,
        };
        let parent = |path: &str| {
            let (folder, file) = path.rsplit_once('/').expect("a folder");
            source(&format!("{folder}/mod.rs"), &format!("mod {};", file.trim_end_matches(".rs")))
        };
        let actor = source("src/actors/node/mod.rs", "impl Actor for Node {}");
        let modules = [parent(path), source("src/lib.rs", "mod actors; mod wire;"), actor];
        let all: Vec<Source> = modules.into_iter().chain([source(path, code)]).collect();
        let mut rules: Vec<Rule> =
            violations(&all).into_iter().filter(|found| found.path == path).map(|found| found.rule).collect();
        rules.dedup();
        rules
    }

    #[test]
    fn each_on_its_own() {
        let long = "fn f() {}\n".repeat(FILE_LINES_MAX + 1);
        let comment = |columns: usize| format!("//{}", "─".repeat(columns - 2));
        let (fitting, wide) = (comment(COMMENT_COLUMNS_MAX), comment(COMMENT_COLUMNS_MAX + 1));
        let table: [(&str, &str, &[Rule]); 17] = [
            ("src/dynamo/a.rs", "use std::time::Instant;", &[Rule::ValuesArePure, Rule::CoreIsRepeatable]),
            ("src/item/a.rs", "use std::fs::File;", &[Rule::ValuesArePure]),
            ("src/item/a.rs", "use tokio::time::sleep;", &[Rule::ValuesArePure]),
            ("src/actors/a.rs", "use tokio::time::Instant;", &[]),
            ("src/actors/a.rs", "use std::time::{Duration, Instant};", &[Rule::CoreIsRepeatable]),
            ("src/wire/a.rs", "use std::collections::HashMap;", &[Rule::CoreIsRepeatable]),
            ("src/client/a.rs", "use std::collections::HashMap;", &[]),
            ("src/http/a.rs", "tokio::select! { x = y => {} }", &[Rule::CoreIsRepeatable]),
            ("src/http/a.rs", "tokio::select! {\n biased; x = y => {} }", &[]),
            ("src/actors/a.rs", "use super::node::{WallClock, Node};", &[Rule::ActorsKnowNoActors]),
            ("src/actors/bridge/a.rs", "use crate::node::Node;", &[Rule::ActorsKnowNoActors]),
            ("src/actors/a.rs", "use super::node::WallClock;", &[]),
            ("src/http/a.rs", &long, &[Rule::FileLength]),
            ("src/http/a.rs", &fitting, &[]),
            ("src/http/a.rs", &wide, &[Rule::CommentWidth]),
            ("src/http/a.rs", "fn f() { todo!() }", &[Rule::NothingIsSilenced]),
            ("src/http/a.rs", "#[allow(dead_code)] fn f() {}", &[Rule::NothingIsSilenced]),
        ];
        for (path, code, rules) in table {
            assert_eq!(broken(path, code), rules, "{path}: {code:.80}");
        }
    }

    #[test]
    fn files_that_import_each_other_are_found() {
        let source = |path: &str, text: &str| Source {
            path: path.to_owned(),
            text: text.to_owned(),
            code: text.to_owned(),
            is_test: false,
        };
        let table = [
            ("use super::b::B;", "use super::a::A;", true),
            ("use super::{b::B, c::C};", "fn f(a: crate::a::A) {}", true),
            ("use super::{B, C};", "use super::a::A;", true),
            ("use super::b::B;", "use super::c::C;", false),
            ("use super::b::B;", "use super::super::a::A;", false),
            ("use super::b::B;", "use slipring_http::a::A;", false),
        ];
        for (a, b, is_circle) in table {
            let all = [
                source("src/client/lib.rs", "mod a; mod b;\npub use b::{B, D};"),
                source("src/client/a.rs", a),
                source("src/client/b.rs", b),
            ];
            let found = violations(&all).into_iter().any(|found| found.rule == Rule::NoCircles);
            assert_eq!(found, is_circle, "{a} {b}");
        }
    }

    #[test]
    fn a_file_that_nobody_lists_is_found() {
        let source = |path: &str, text: &str| Source {
            path: path.to_owned(),
            text: text.to_owned(),
            code: text.to_owned(),
            is_test: false,
        };
        let all = [source("src/wire/lib.rs", "mod a;"), source("src/wire/b.rs", "")];
        let found: Vec<_> = violations(&all).into_iter().map(|found| (found.rule, found.path)).collect();
        assert_eq!(found, [(Rule::EveryFileIsListed, "src/wire/b.rs".to_owned())]);
    }
}

#[test]
fn comments_and_texts_are_not_code() {
    let folder = tempfile::tempdir().expect("a folder");
    let text = "// HashMap\nfn f<'a>(c: char) { let s = \"HashMap \\\" // x\"; c == '\"' } /* info */\n\
        #[cfg(test)]\nmod tests {\n fn g() { HashMap }\n}\nfn after() {}\nconst R: &str = r#\"todo!\"#;\n";
    std::fs::create_dir(folder.path().join("src")).expect("a folder");
    std::fs::write(folder.path().join("src/a.rs"), text).expect("a file");
    let source = &read_all(folder.path(), "src")[0];
    assert!(source.places("HashMap").is_empty() && source.places("todo!").is_empty(), "{}", source.code);
    let names: Vec<&str> = source.code.split(|c: char| !c.is_alphanumeric()).filter(|name| !name.is_empty()).collect();
    assert_eq!(names, ["fn", "f", "a", "c", "char", "let", "s", "c", "fn", "after", "const", "R", "str"]);
    assert_eq!(source.line(source.places("after")[0]), 7);
    assert_eq!(word("abc::d"), "abc");
}
