use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::refusals::{PATTERNS, PREFIX};
use super::texts::{ENGLISH_FILE, GERMAN_FILE, MAX_BYTES, ids, messages, variables};
use super::*;

const UNTRANSLATED: &str = "technische Meldung für Ihren Administrator";

#[test]
fn german_has_each_english_text_once_with_its_variables() {
    for (tag, file) in [("en", &*ENGLISH_FILE), ("de", &*GERMAN_FILE)] {
        assert_eq!(refusal(tag, file.source().as_bytes()), "");
        assert_eq!(messages(file).count(), ids(file).len(), "{tag}.ftl has an id twice");
    }

    let unmatched = &ids(&ENGLISH_FILE) ^ &ids(&GERMAN_FILE);

    assert!(unmatched.is_empty(), "only one language has {unmatched:?}");
    for english in messages(&ENGLISH_FILE) {
        let german = messages(&GERMAN_FILE).find(|german| german.id == english.id).unwrap();
        assert_eq!(variables(german), variables(english), "{}", english.id.name);
    }
}

#[test]
fn no_text_is_missing_or_unused() {
    let code = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    let known = ids(&ENGLISH_FILE);
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    let calls = code.match_indices("t(\"").filter(|(at, _)| !code[..*at].ends_with(is_in_name));
    let called: BTreeSet<_> = calls.map(|(at, _)| code[at..].split('"').nth(1).unwrap()).collect();
    let literals: BTreeSet<_> = code.split('"').collect();

    let missing = &called - &known;
    let unused: Vec<_> = known.difference(&literals).filter(|id| !id.starts_with(PREFIX)).collect();

    assert!(called.contains("me-title"), "the calls are found");
    assert!(missing.is_empty(), "en.ftl lacks {missing:?}");
    assert!(unused.is_empty(), "no page uses {unused:?}");
}

#[test]
fn each_translated_refusal_has_the_words_of_the_code() {
    let code = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    let joined: String = code.split("\\\n").map(str::trim_start).collect();
    let lines: Vec<_> = joined.lines().filter(|line| line.contains('"')).map(str::trim).collect();
    let code = lines.concat().replace("\\\"", "\"");

    let is_in_code = |literal: &String| code.contains(literal.trim());
    let outdated = PATTERNS.iter().filter(|pattern| !pattern.literals.iter().all(is_in_code));
    let outdated: Vec<_> = outdated.map(|pattern| pattern.id).collect();

    assert!(outdated.is_empty(), "the code has other words than {outdated:?}");
    for message in messages(&ENGLISH_FILE).filter(|message| message.id.name.starts_with(PREFIX)) {
        let pattern = PATTERNS.iter().find(|pattern| pattern.id == message.id.name).expect(message.id.name);
        assert!(variables(message).iter().all(|name| pattern.variables.contains(name)), "{}", pattern.id);
    }
}

#[test]
fn each_refusal_of_the_translated_pages_and_of_the_parsers_of_their_fields_has_a_text() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut code = String::new();
    for (folder, names) in [
        ("office/pages/src", "colleagues colleagues.rs login login.rs"),
        ("office/pages/src", "approval.rs person person.rs visitor.rs wall.rs"),
        ("protocol/call-rules/src", "party.rs target.rs"),
        ("support/notation/src", "hours/read.rs number.rs party.rs range.rs tokens.rs"),
    ] {
        code.extend(names.split(' ').map(|name| sources(&crates.join(folder).join(name))));
    }
    let german = language(GERMAN.clone());
    let is_translated = |text: &str| !german.within(|| translated(text)).contains(UNTRANSLATED);
    let is_word = |word: &&str| !word.is_empty() && word.chars().all(char::is_alphabetic);

    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//") && !line.contains("'\"'"));
    let literals = lines.flat_map(|line| line.split('"').skip(1).step_by(2));
    // A literal may continue another refusal.
    let literals = literals.map(|text| text.trim_start_matches("{}; "));
    let sentences = literals.filter(|text| text.split(' ').filter(is_word).count() > 2);
    // Messages of the log begin with a capital. The reason of a parser follows the typed value.
    let refusals = sentences.filter(|text| !text.starts_with(char::is_uppercase));
    let missing: Vec<_> =
        refusals.filter(|text| !is_translated(text) && !is_translated(&format!("1 {text}"))).collect();

    assert_eq!(
        missing,
        ["the provider refused the log-in ({code}) {}"],
        "only the audit log shows that text"
    );
}

#[test]
fn a_refusal_is_translated_by_clauses_and_keeps_what_the_user_typed() {
    let german = |text: &str| language(GERMAN.clone()).within(|| translated(text));
    let forbidden = call_rules::BadRules::Forbidden("0043".into()).to_string();

    assert_eq!(
        german(&forbidden),
        "Ihre Firma erlaubt keine Weiterleitung an 0043; wählen Sie ein anderes Ziel"
    );
    assert_eq!(translated(&forbidden), forbidden, "on the pages of administrators");
    assert_eq!(
        german("something: new: correct the request and send it again"),
        format!("{UNTRANSLATED}: „something: new“")
    );
    assert_eq!(
        german(r#""ä\"; choose another target; { $x }" is not a time zone; something new"#),
        r#""ä\"; choose another target; { $x }" ist keine Zeitzone; technische Meldung für Ihren Administrator: „something new“"#
    );
}

#[test]
fn a_file_lies_over_the_built_in_texts_of_its_language() {
    let file = "\u{feff}language-name = X\r\nme-title = Mon état\r\nof-another-release = Y\r\n";
    for (tag, days) in [("fr", "2 days"), ("de_CH", "2 Tagen")] {
        let language = language(Arc::new(Texts::parse(tag, file.as_bytes()).unwrap()));

        let shown = language.within(|| [t("me-title"), t("time-days").count(2)]);

        assert_eq!(shown.map(String::from), ["Mon état", days]);
    }
}

#[test]
fn a_bad_file_is_refused_with_its_cause() {
    let nested = format!("me-title = {}", "{".repeat(100_000));
    let large = vec![b'\n'; MAX_BYTES + 1];
    let cases: [(&str, &[u8], &str); 9] = [
        ("french", b"", "like fr.ftl"),
        ("fr", b"me-title = A", "has no name"),
        ("fr", b"language-name = Fran\xe7ais", "UTF-8"),
        ("de", b"me-save = A\nme-title = { $a\nme-note = B", "line 2"),
        ("de", b"me-title = { $name }", "$name"),
        ("de", b"me-title = { me-title }", "`me-title`"),
        ("de", b"me-title =\n    .a = B", "has no text"),
        ("de", nested.as_bytes(), "brackets"),
        ("de", &large, "bytes"),
    ];
    for (tag, file, cause) in cases {
        let refusal = refusal(tag, file);

        assert!(refusal.contains(cause), "{cause}: {refusal}");
    }
}

fn language(texts: Arc<Texts>) -> Language {
    Language { texts, offered: Languages::load(&[]).unwrap() }
}

fn refusal(tag: &str, file: &[u8]) -> String {
    Texts::parse(tag, file).err().map(|bad| bad.to_string()).unwrap_or_default()
}

/// Returns the code, templates and scripts in a file or a folder, without tests.
fn sources(path: &Path) -> String {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return String::new();
    }
    if fs::metadata(path).unwrap().is_dir() {
        return fs::read_dir(path).unwrap().map(|entry| sources(&entry.unwrap().path())).collect();
    }
    if !path.extension().is_some_and(|end| end == "rs" || end == "html" || end == "js") {
        return String::new();
    }
    fs::read_to_string(path).unwrap().split("\nmod tests {").next().unwrap().to_owned()
}
