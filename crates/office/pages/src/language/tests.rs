use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use reasons::{Clause, ClauseCode, Reason};

use super::texts::{ENGLISH_FILE, GERMAN_FILE, MAX_BYTES, id_of_clause, ids, messages, variables};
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
    let of_clauses: BTreeSet<_> = ClauseCode::definitions().map(|(code, _)| id_of_clause(code)).collect();
    let unused: Vec<_> = known.difference(&literals).filter(|id| !of_clauses.contains(**id)).collect();

    assert!(called.contains("me-title"), "the calls are found");
    assert!(missing.is_empty(), "en.ftl lacks {missing:?}");
    assert!(unused.is_empty(), "no page uses {unused:?}");
}

#[test]
fn the_text_of_a_clause_names_only_arguments_of_that_clause() {
    for (code, english) in ClauseCode::definitions() {
        let arguments: BTreeSet<_> = english.split(['{', '}']).skip(1).step_by(2).collect();
        let id = id_of_clause(code);

        for file in [&*ENGLISH_FILE, &*GERMAN_FILE] {
            let text = messages(file).find(|message| message.id.name == id).expect(code);
            assert!(variables(text).is_subset(&arguments), "{id} has only {arguments:?}");
        }
    }
}

#[test]
fn some_rule_makes_each_clause() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let code = sources(&root.join("crates")) + &sources(&root.join("proto"));
    let calls = code.split("reasons::").filter_map(|rest| rest.split_once('('));
    let called: BTreeSet<_> = calls.map(|(name, _)| name).collect();

    let names = ClauseCode::definitions().map(|(name, _)| name);
    let unused: Vec<_> = names.filter(|name| !called.contains(name)).collect();

    assert!(unused.is_empty(), "no rule makes {unused:?}");
}

#[test]
fn an_operators_file_for_0_5_0_translates_each_clause_with_its_variables() {
    let mut file = "language-name = X\n".to_owned();
    for line in include_str!("tests/released_clauses.txt").lines() {
        let mut words = line.split(' ');
        let id = words.next().unwrap();
        let variables: String = words.map(|name| format!(" {{ ${name} }}")).collect();
        assert!(ids(&ENGLISH_FILE).contains(id), "{id} is gone");
        file += &format!("{id} = <{id}{variables}>\n    .original = as it was\n");
    }

    let french = language(Arc::new(Texts::parse("fr", file.as_bytes()).unwrap()));

    let forbidden = call_rules::BadRules::Forbidden("0043".into()).reason();
    assert_eq!(french.within(|| translated(&forbidden)), "<refusal-forbidden 0043>; <refusal-other-target>");
}

#[test]
fn each_refusal_of_the_translated_pages_and_of_the_parsers_of_their_fields_has_a_code() {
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

    let is_word = |word: &&str| !word.is_empty() && word.chars().all(char::is_alphabetic);

    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//") && !line.contains("'\"'"));
    let literals = lines.flat_map(|line| line.split('"').skip(1).step_by(2));

    let sentences = literals.filter(|text| text.split(' ').filter(is_word).count() > 2);
    // Messages of the log begin with a capital.
    let without_code: Vec<_> = sentences.filter(|text| !text.starts_with(char::is_uppercase)).collect();

    assert_eq!(
        without_code,
        ["the provider refused the log-in ({code}) {}"],
        "only the audit log shows that text"
    );
}

#[test]
fn a_refusal_is_translated_by_clauses_and_keeps_what_the_user_typed() {
    let forbidden = call_rules::BadRules::Forbidden("0043".into()).reason();
    let typed = reasons::zone().about(&"ä; choose another target; { $x }").and("something new");

    assert_eq!(
        german(&forbidden),
        "Ihre Firma erlaubt keine Weiterleitung an 0043; wählen Sie ein anderes Ziel"
    );
    assert_eq!(translated(&forbidden), forbidden.to_string(), "on the English pages of administrators");
    assert_eq!(
        german(&typed),
        format!("ä; choose another target; {{ $x }} ist keine Zeitzone; „something new“ ({UNTRANSLATED})")
    );
}

#[test]
fn clauses_without_a_known_code_or_without_their_arguments_are_quoted_together() {
    let clause =
        |code: &str| Reason(vec![Clause { code: code.into(), text: code.into(), ..Clause::default() }]);
    let of_older_manager = Reason::from(reasons::resume().to_string());

    let reason = of_older_manager.and(clause("of_later_release")).because(clause("not_served"));

    assert_eq!(
        german(&reason.because(reasons::send_again())),
        format!("„ask your provider to resume it; of_later_release: not_served“ ({UNTRANSLATED})")
    );
}

#[test]
fn an_administrator_reads_the_words_of_the_api_in_english_and_no_quotation_in_german() {
    let shown = |texts: &Arc<Texts>| {
        language(texts.clone())
            .for_administrators()
            .within(|| translated(&Reason::from(t("admin-pairs-unchecked")).because(reasons::resume())))
    };

    assert_eq!(shown(&ENGLISH), format!("nothing is merged yet: {}", reasons::resume()));
    assert_eq!(shown(&GERMAN), "es ist noch nichts zusammengeführt: wenden Sie sich an Ihren Anbieter");
}

#[test]
fn a_technical_cause_follows_one_colon_and_has_no_number_of_the_operating_system() {
    let reason = reasons::login_provider().because("Connection refused (os error 111)");

    let shown = german(&reason);

    assert_eq!(
        shown,
        format!("die Firmen-Anmeldung ist fehlgeschlagen: „Connection refused“ ({UNTRANSLATED})")
    );
}

#[test]
fn the_refusals_of_the_fields_of_call_rules_keep_their_codes() {
    for (rules, words) in [
        (r#"{"time_zone":"Wien"}"#, "ist keine Zeitzone"),
        (r#"{"forward":{"default":{"no_answer":{"to":"1","after":"700"}}}}"#, "600"),
        (r#"{"forward":{"default":{"no_answer":{"to":"1","after":"soon"}}}}"#, "soon"),
        (r#"{"ring_through":"_1[]"}"#, "[1-5]"),
        (r#"{"ring_through":"a@"}"#, "a@"),
        (r#"{"do_not_disturb":{"hours":"1/2/2027"}}"#, "2027-02-01"),
        (r#"{"forward":{"default":{"always":"me@lab.test"}}}"#, "me@lab.test"),
    ] {
        let reason =
            match call_rules::CallRules::parse_for(rules.as_bytes(), &["sip:me@lab.test"]).unwrap_err() {
                call_rules::BadRules::Field(_, reason) => reason,
                bad => bad.reason(),
            };

        let shown = german(&reason);

        assert!(shown.contains(words) && !shown.contains(UNTRANSLATED), "{shown}");
    }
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

fn german(reason: &Reason) -> String {
    language(GERMAN.clone()).within(|| translated(reason))
}

fn language(texts: Arc<Texts>) -> Language {
    Language::new(texts, Languages::load(&[]).unwrap())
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
