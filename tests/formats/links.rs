//! Every relative link in the Markdown files leads somewhere, and every page that a program, a
//! setting or a script names exists.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The folders whose files send their readers to pages of the manual.
const FOLDERS_THAT_NAME_PAGES: [&str; 6] = ["benches", "config", "examples", "packaging", "scripts", "src"];

/// Folders that tools fill. Git cannot be asked, because the tests also run outside a checkout.
const SKIPPED_FOLDERS: [&str; 7] = [".git", ".venv", "__pycache__", "dist", "node_modules", "slipring-data", "target"];

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.expect("an entry");
        let kind = entry.file_type().expect("a file type");
        let is_skipped = SKIPPED_FOLDERS.iter().any(|name| entry.file_name() == *name);
        if kind.is_file() {
            files.push(entry.path());
        } else if kind.is_dir() && !is_skipped {
            files.extend(files_in(&entry.path()));
        }
    }
    files
}

fn read(file: &Path) -> String {
    let bytes = fs::read(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    String::from_utf8_lossy(&bytes).into_owned()
}

fn is_markdown(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "md")
}

/// The lines of a page outside its fenced code blocks.
fn unfenced_lines(page: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut is_fenced = false;
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_fenced = !is_fenced;
        } else if !is_fenced {
            lines.push(line);
        }
    }
    lines
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in unfenced_lines(page) {
        if !line.starts_with('#') {
            continue;
        }
        let heading = line.trim_start_matches('#').trim();
        let mut slug = heading.to_lowercase().replace(' ', "-");
        slug.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while anchors.contains(&anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
        anchors.insert(anchor);
    }
    anchors
}

/// The targets of a page's links, images and link definitions, except those with a URL scheme.
fn relative_links(page: &str) -> Vec<&str> {
    let mut targets = Vec::new();
    for line in unfenced_lines(page) {
        for rest in line.split("](").skip(1) {
            targets.extend(rest.split([')', ' ']).next());
        }
        if line.starts_with('[')
            && let Some((_, rest)) = line.split_once("]: ")
        {
            targets.extend(rest.split_whitespace().next());
        }
    }
    targets.retain(|target| !target.contains(':'));
    targets
}

/// The paths of the manual's pages in any text, with their anchors.
fn named_pages(text: &str) -> Vec<&str> {
    let ends_a_path = |letter: char| !letter.is_alphanumeric() && !"/._-#".contains(letter);
    let mut pages = Vec::new();
    for (start, _) in text.match_indices("docs/") {
        let word = text[start..].split(ends_a_path).next().unwrap_or_default();
        if word.contains(".md") {
            pages.push(word.trim_end_matches('.'));
        }
    }
    pages
}

/// Whether a link on this page leads to a file, and to a heading if it names one.
fn resolves(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let folder = page.parent().expect("a folder");
    let target = if path.is_empty() { page.to_owned() } else { folder.join(path) };
    if !target.exists() {
        return false;
    }
    if anchor.is_empty() || !is_markdown(&target) {
        return true;
    }
    anchors(&read(&target)).contains(anchor)
}

#[test]
fn every_relative_link_resolves() {
    let mut pages = files_in(Path::new(ROOT));
    pages.retain(|file| is_markdown(file));
    assert!(pages.iter().any(|page| page.ends_with("docs/quickstart.md")), "the manual was not found");
    let mut broken = Vec::new();
    for page in pages {
        for link in relative_links(&read(&page)) {
            if !resolves(&page, link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "these links are broken:\n{}", broken.join("\n"));
}

#[test]
fn every_page_that_a_program_names_exists() {
    let root = Path::new(ROOT);
    // These paths begin at the root, as the README's links do.
    let readme = root.join("README.md");
    let files = FOLDERS_THAT_NAME_PAGES.iter().flat_map(|folder| files_in(&root.join(folder)));
    let mut missing = Vec::new();
    for file in files {
        for page in named_pages(&read(&file)) {
            if !resolves(&readme, page) {
                missing.push(format!("{}: {page}", file.display()));
            }
        }
    }
    assert!(missing.is_empty(), "these pages are missing:\n{}", missing.join("\n"));
}

#[test]
fn anchors_drop_punctuation_and_number_repeated_headings() {
    let found = anchors("# A node's `data_dir`\n## Limits\n```sh\n# a comment\n```\n### Limits\n");
    assert_eq!(Vec::from_iter(found), ["a-nodes-data_dir", "limits", "limits-1"]);
}

#[test]
fn links_and_named_pages_are_found() {
    let page = "[a](a.md#x), ![b](b.png \"B\"), [c](https://example.com)\n```\n[d](d.md)\n```\n[e]: #e\n";
    assert_eq!(relative_links(page), ["a.md#x", "b.png", "#e"]);
    let text = "See docs/a.md. All of docs/use (`docs/use/b.md#x`)";
    assert_eq!(named_pages(text), ["docs/a.md", "docs/use/b.md#x"]);
}

#[test]
fn a_missing_file_or_heading_does_not_resolve() {
    let readme = Path::new(ROOT).join("README.md");
    assert!(resolves(&readme, "#slipring"));
    assert!(!resolves(&readme, "#no-such-heading"));
    assert!(!resolves(&readme, "docs/no-such-page.md"));
}
