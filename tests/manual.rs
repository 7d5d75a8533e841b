//! The manual against the repository: links and anchors, and the table of contents.
//!
//! The helpers read the Markdown that the manual uses: headings with `#`, inline links, and `<a id="...">`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The pages in `docs` that messages and settings files of released builds name.
const RELEASED_PAGES: &str = "api calendars calls connectors ctl federation import languages limits \
    monitoring operations pbx pbx-asterisk pbx-freeswitch pbx-kamailio pbx-opensips pbx-reference \
    recovery sites";

/// The alerts of released charts, which link to their names in the page `operations`.
const RELEASED_ALERTS: &str = "AddManagers BackupOld BillingDown BillingFailing CalendarsFailing \
    CertificateExpires ConnectorFailing DiskFull LimitReached ManagerDown MemoryFull MoveStuck NoAuthAdapter \
    NoDispatcher NoLeader NoMajority PbxDown PeerDown PeopleFailing ReplicasDiverged StaleWatchers \
    StandbyBehind TwoVersions UpstreamDown";

/// The sections of the page `operations` to which the READMEs of released charts link.
const RELEASED_SECTIONS: &str = "alerts lost-disk more-managers-carry-more new-secret upgrade-and-rollback";

/// The folders of the repository with pages, or with texts that name pages.
const FOLDERS: &str = ".ci .github cluster crates docs helm proto scripts tests";

#[test]
fn every_link_of_a_page_leads_to_a_file_and_its_anchor() {
    let mut faults = Vec::new();
    for page in pages() {
        for link in links(&read(&page)) {
            if let Err(reason) = follow(&page, &link) {
                faults.push(format!("{}: {link}: {reason}", page.display()));
            }
        }
    }

    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn every_page_and_anchor_that_a_message_an_alert_or_a_comment_names_exists() {
    let mut faults = Vec::new();
    for file in files() {
        for link in named_pages(&read(&file)) {
            if let Err(reason) = follow(&readme(), link) {
                faults.push(format!("{}: {link}: {reason}", file.display()));
            }
        }
    }

    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn the_links_of_released_builds_go_on_working() {
    let operations = root().join("docs/operations.md");
    let onward_links = links(&read(&operations));

    for page in RELEASED_PAGES.split_whitespace() {
        assert_eq!(follow(&operations, &format!("{page}.md")).err(), None, "{page}");
    }
    for section in RELEASED_SECTIONS.split_whitespace() {
        assert_eq!(follow(&operations, &format!("#{section}")).err(), None, "{section}");
    }
    for alert in RELEASED_ALERTS.split_whitespace() {
        let anchor = format!("#vedette{}", alert.to_lowercase());
        assert_eq!(follow(&operations, &anchor).err(), None, "{anchor}");
        assert!(onward_links.iter().any(|link| link.ends_with(&anchor)), "{anchor} leads to no runbook");
    }
}

#[test]
fn the_table_of_contents_has_every_page() {
    let contents = root().join("docs/SUMMARY.md");
    let listed = linked_pages(&contents);

    let mut missing = files_below(&root().join("docs"));
    missing.retain(|file| is_page(file) && *file != contents && !listed.contains(file));

    assert!(missing.is_empty(), "add to docs/SUMMARY.md: {missing:#?}");
}

#[test]
fn the_table_of_contents_has_every_design_note() {
    let listed = linked_pages(&root().join("docs/SUMMARY.md"));

    let mut missing = files();
    missing.retain(|file| file.ends_with("DESIGN.md") && !listed.contains(file));

    assert!(missing.is_empty(), "add to docs/SUMMARY.md, or the site shows them as source: {missing:#?}");
}

#[test]
fn every_page_is_within_two_links_of_the_readme_without_the_table_of_contents() {
    let mut reached = linked_pages(&readme());
    for page in reached.clone() {
        if !page.ends_with("SUMMARY.md") {
            reached.extend(linked_pages(&page));
        }
    }

    let mut missing = files_below(&root().join("docs"));
    missing.retain(|file| is_page(file) && !reached.contains(file));

    assert!(missing.is_empty(), "link from the first page of its part: {missing:#?}");
}

#[test]
fn every_invariant_leads_to_the_file_that_checks_it() {
    let architecture = read(&root().join("ARCHITECTURE.md"));
    let section = between(&architecture, "\n## Invariants\n", "\n## ").next().unwrap();
    let numbers = section.lines().filter_map(|line| line.split_once(". **")?.0.parse::<u32>().ok());
    let files = files();
    let mut checked = BTreeSet::new();

    for row in section.lines().filter(|line| line.ends_with("` |")) {
        let cells: Vec<_> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [number, check, path] = cells[..] else { panic!("a row has three cells: {row}") };
        let name_or_message = check.split('`').nth(1).unwrap_or(check);
        let mut named = files.iter().filter(|file| file.ends_with(path.trim_matches('`')));
        assert!(named.any(|file| read(file).contains(name_or_message)), "{row}");
        checked.insert(number.parse::<u32>().unwrap());
    }

    assert!(!checked.is_empty());
    assert_eq!(checked, numbers.collect());
}

#[test]
fn links_and_anchors_are_found_outside_code_only() {
    let text = "## To 0.3.0, `ctl`\n[a\nb](x.md#y) `[c](d)` [e](https://example.com) <a id=\"old\"></a>\n\
                ```\n# comment\n[f](g)\n```\n";

    assert_eq!(links(text), ["x.md#y"]);
    assert_eq!(anchors(text), ["to-030-ctl", "old"]);
}

#[test]
fn a_page_is_found_in_a_message_without_the_full_stop() {
    let text = r#"hint("see docs/api.md#routes. Or (docs/ctl.md), or\ndocs/pbx.md.")"#;

    assert_eq!(named_pages(text), ["docs/api.md#routes", "docs/ctl.md", "docs/pbx.md"]);
}

/// Returns the file to which a link on `page` leads, or why the link is broken.
fn follow(page: &Path, link: &str) -> Result<PathBuf, &'static str> {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { page.to_owned() } else { page.parent().unwrap().join(path) };
    let target = target.canonicalize().map_err(|_| "no such file")?;
    if !target.is_file() || !target.starts_with(root()) {
        return Err("the site can show only files of the repository");
    }
    if !anchor.is_empty() && !anchors(&read(&target)).iter().any(|known| known == anchor) {
        return Err("no such anchor");
    }
    Ok(target)
}

fn linked_pages(page: &Path) -> BTreeSet<PathBuf> {
    let links = links(&read(page));
    links.iter().filter_map(|link| follow(page, link).ok()).filter(|file| is_page(file)).collect()
}

/// Returns the targets of links and pictures, except those on other sites.
fn links(markdown: &str) -> Vec<String> {
    let prose: String = without_fenced_code(markdown).split('`').step_by(2).collect();
    between(&prose, "](", ")").filter(|link| !link.contains(':')).collect()
}

fn anchors(markdown: &str) -> Vec<String> {
    let text = without_fenced_code(markdown);
    let headings = text.lines().filter(|line| line.starts_with('#'));
    headings.map(anchor_of).chain(between(&text, "<a id=\"", "\"")).collect()
}

/// Returns the anchor that GitHub and mdBook give a heading.
fn anchor_of(heading: &str) -> String {
    let mut anchor = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    anchor.retain(|c| c.is_alphanumeric() || "-_".contains(c));
    anchor
}

/// Returns the paths of pages in any text, from `docs` on and with their anchors.
fn named_pages(text: &str) -> Vec<&str> {
    let ends_path = |c: char| !c.is_alphanumeric() && !"/-_.#".contains(c);
    let paths = text.match_indices("docs/").filter_map(|(start, _)| text[start..].split(ends_path).next());
    paths.map(|path| path.trim_end_matches('.')).filter(|path| path.contains(".md")).collect()
}

fn without_fenced_code(markdown: &str) -> String {
    markdown.split("\n```").step_by(2).collect()
}

fn between(text: &str, start: &str, end: &str) -> impl Iterator<Item = String> {
    text.split(start).skip(1).filter_map(move |rest| Some(rest.split_once(end)?.0.to_owned()))
}

fn pages() -> Vec<PathBuf> {
    entries(&root()).into_iter().chain(files()).filter(|file| is_page(file)).collect()
}

fn is_page(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "md")
}

fn files() -> Vec<PathBuf> {
    FOLDERS.split_whitespace().flat_map(|folder| files_below(&root().join(folder))).collect()
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in entries(folder) {
        let is_generated = ["target", "corpus", "__pycache__"].iter().any(|name| entry.ends_with(name));
        if entry.is_file() {
            files.push(entry);
        } else if entry.is_dir() && !is_generated {
            files.extend(files_below(&entry));
        }
    }
    files
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Returns the text of a file; a binary file has no text.
fn read(file: &Path) -> String {
    String::from_utf8(std::fs::read(file).unwrap()).unwrap_or_default()
}

fn readme() -> PathBuf {
    root().join("README.md")
}

fn root() -> PathBuf {
    crate::layers::root().canonicalize().unwrap()
}
