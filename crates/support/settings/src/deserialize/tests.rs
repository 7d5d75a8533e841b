use std::collections::BTreeMap;
use std::net::SocketAddr;

use proptest::prelude::*;

use super::*;
use crate::{ValueOrigin, toml};

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Settings {
    token: Option<String>,
    names: Vec<String>,
    seconds: u32,
    wait_ms: u64,
    keep_days: u32,
    rate: f64,
    open: Option<bool>,
    listen: Vec<SocketAddr>,
    mode: Mode,
    inner: BTreeMap<String, Settings>,
    members: Vec<Member>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    #[default]
    Closed,
    Open,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Member {
    name: String,
}

/// From a variable of that name.
fn typed(key: &str, text: &str) -> Result<Settings, String> {
    Settings::deserialize(Value::nested(&[key], text, &format!("VARIABLE_{key}")))
        .map_err(|problem| problem.in_file("settings.toml"))
}

fn file(text: &str) -> Result<Settings, String> {
    let read = toml(text).and_then(Settings::deserialize);
    read.map_err(|problem| problem.in_file("settings.toml"))
}

#[test]
fn the_type_of_a_setting_decides_what_a_text_means() {
    let strings = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();

    assert_eq!(typed("token", "0123456789012345").unwrap().token.unwrap(), "0123456789012345");
    assert_eq!(typed("token", " \"with \\\"quotes\\\" \" ").unwrap().token.unwrap(), "with \"quotes\" ");
    assert_eq!(typed("token", "[a{b,c").unwrap().token.unwrap(), "[a{b,c");
    for list in ["a.test,b.test", "a.test, b.test,", "[a.test, b.test]", "[\"a.test\", 'b.test',]"] {
        assert_eq!(typed("names", list).unwrap().names, strings(&["a.test", "b.test"]), "{list}");
    }
    assert_eq!(typed("names", "a.test").unwrap().names, strings(&["a.test"]));
    assert_eq!(typed("seconds", "3600.0").unwrap().seconds, 3600);
    assert_eq!(typed("rate", "0.5").unwrap().rate, 0.5);
    assert_eq!(typed("open", "True").unwrap().open, Some(true));
    assert_eq!(typed("mode", "OPEN").unwrap().mode, Mode::Open);
    assert_eq!(typed("listen", "[::1]:5060,127.0.0.1:5060").unwrap().listen.len(), 2);
    assert_eq!(typed("inner", "{a={seconds=7}}").unwrap().inner["a"].seconds, 7);
    assert_eq!(typed("members", "[{name=m-1},{name=\"m,2\"}]").unwrap().members[1].name, "m,2");
}

#[test]
fn a_file_may_put_numbers_and_single_values_as_people_do() {
    let read =
        file("seconds = \"600\"\nwait_ms = 5.0\nopen = \"yes\"\nnames = \"a, b\"\n[members]\nname = \"m\"\n");

    let read = read.unwrap();
    assert_eq!((read.seconds, read.wait_ms, read.open), (600, 5, Some(true)));
    assert_eq!((read.names.len(), read.members.len()), (2, 1));
}

#[test]
fn a_duration_is_converted_to_the_unit_of_its_key() {
    let read = file("wait_ms = '1min 2s'\n[inner.a]\nkeep_days = '2 weeks'").unwrap();

    assert_eq!((read.wait_ms, read.inner["a"].keep_days), (62_000, 14));
    assert_eq!(typed("wait_ms", "2s").unwrap().wait_ms, 2_000);
}

#[test]
fn a_refusal_names_the_place_the_reason_and_the_remedy() {
    for (read, expected) in [
        (typed("seconds", "1h"), "VARIABLE_seconds: \"1h\" is not a whole number: write its digits alone"),
        (
            typed("seconds", "99999999999999999999"),
            "VARIABLE_seconds: the text here is too large: write a smaller number",
        ),
        (typed("keep_days", "36h"), "VARIABLE_keep_days: \"36h\" is not a whole number of days: round it"),
        (
            file("\nwait_ms = '0123456789abcdef!'"),
            "settings.toml:2: wait_ms: the text here has a unit that is none of ms, s, min, h, d and w: write for example 90s, 15min, 1h 30min or 7d",
        ),
        (
            typed("seconds", "3.600"),
            "VARIABLE_seconds: \"3.600\" is not a whole number: write its digits alone",
        ),
        (
            typed("seconds", "-1"),
            "VARIABLE_seconds: invalid value -1: write a whole number from 0 to 4294967295",
        ),
        (typed("open", "perhaps"), "VARIABLE_open: \"perhaps\" is neither true nor false: write one of them"),
        (typed("mode", "ajar"), "VARIABLE_mode: unknown variant `ajar`: write `closed` or `open`"),
        (
            typed("listen", "host:5060"),
            "VARIABLE_listen: \"host:5060\" is not an address with a port: write it as 127.0.0.1:5060 or [::1]:5060",
        ),
        (typed("secnods", "1"), "VARIABLE_secnods: unknown field `secnods`: did you mean `seconds`?"),
        (
            typed("members", "m-1"),
            "VARIABLE_members: a text stands where a table is needed: write {key = value}",
        ),
        (
            file("\ntoken = 12345"),
            "settings.toml:2: token: a number stands where text is needed: put it in quotes",
        ),
        (file("\n[[members]]\nnam = 1"), "settings.toml:2: members: missing field `name`: add it"),
        (
            file("names = [\n\"a\",\n2]"),
            "settings.toml:3: names: a number stands where text is needed: put it in quotes",
        ),
        (
            file("[members]\nname = 'a'\n[members]\nname = 'b'"),
            "settings.toml:3: this table is defined twice: where there may be several, write [[double brackets]]",
        ),
        (
            file("```toml\nseconds = 1"),
            "settings.toml:1: ``` is the code fence of a chat or a README: remove its two lines",
        ),
        (file("token = “a”"), "settings.toml:1: a typographic quote stands here: write \" instead"),
        (
            file("seconds =\u{a0} 1"),
            "settings.toml:1: an invisible character that is not an ordinary space stands here: type the line again",
        ),
    ] {
        assert_eq!(read.unwrap_err(), expected);
    }
}

#[test]
fn a_table_is_read_into_two_structs_with_the_errors_of_one() {
    #[derive(Debug, Default, Deserialize)]
    #[serde(default)]
    struct Outer {
        first: u32,
        #[serde(rename = "*")]
        rest: Inner,
        last: u32,
    }
    #[derive(Debug, Default, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    struct Inner {
        seconds: u32,
    }
    let read = |text| toml(text).and_then(Outer::deserialize).map_err(|problem| problem.in_file("f"));

    let both = read("first = 1\nseconds = '2'\nlast = 3").unwrap();

    assert_eq!((both.first, both.rest.seconds, both.last), (1, 2, 3));
    for (text, expected) in [
        ("\nseconds = 'x'", "f:2: seconds: \"x\" is not a whole number: write its digits alone"),
        ("\nfirts = 1", "f:2: unknown field `firts`: did you mean `first`?"),
        ("other = 1", "f:1: unknown field `other`: there are `first`, `seconds` and `last`"),
        ("'*' = {seconds = 1}", "f:1: unknown field `*`: there are `first`, `seconds` and `last`"),
    ] {
        assert_eq!(read(text).unwrap_err(), expected);
    }
}

#[test]
fn an_invalid_value_can_be_removed_to_find_the_next_one() {
    let mut all = toml(
        "seconds = 'x'\nsecnods = 1\nrate = 0.5\nmembers = [{name = 'a'}, {nam = 'b'}, {name = 'c'}]\n\
         [inner.a]\nopen = 'perhaps'\nwait_ms = 1\n",
    )
    .unwrap();
    all.merge(Value::nested(&["names"], "a,{b=1},c", "NAMES"));

    let mut refused = Vec::new();
    let read = loop {
        match Settings::deserialize(all.clone()) {
            Ok(read) => break read,
            Err(problem) => {
                refused.push(problem.in_file("a"));
                assert!(all.remove(&problem), "{refused:?}");
            }
        }
    };

    assert_eq!(refused.len(), 4, "{refused:?}");
    assert_eq!((read.rate, read.inner["a"].wait_ms, read.members.len()), (0.5, 1, 2));
}

#[test]
fn whole_floats_are_whole_numbers_as_helm_writes_them() {
    for text in ["3000000.0", "3e6", "3e+06", "3E6", "3.0e+06"] {
        assert_eq!(typed("seconds", text).unwrap().seconds, 3_000_000, "{text}");
        assert_eq!(file(&format!("seconds = {text}")).unwrap().seconds, 3_000_000, "{text}");
    }
    for text in ["3.5", "1.5e0", "1e-3", "1e99", "nan", "infinite"] {
        assert!(typed("seconds", text).is_err(), "{text}");
    }
}

#[test]
fn no_message_holds_a_token() {
    const TOKEN: &str = "hunter2-hunter2-hunter2";
    for key in ["seconds", "wait_ms", "rate", "open", "mode", "listen", "members", "inner"] {
        let refusal = typed(key, TOKEN).unwrap_err();
        assert!(
            refusal.starts_with(&format!("VARIABLE_{key}: ")) && !refusal.contains("hunter2"),
            "{refusal}"
        );
    }
    for text in ["token = hunter2", "token = \"hunter2", "token = 'hunter2' hunter2", "token = [hunter2"] {
        let refusal = file(text).unwrap_err();
        assert!(refusal.starts_with("settings.toml:1: ") && !refusal.contains("hunter2"), "{refusal}");
    }
}

#[test]
fn a_value_laid_over_another_replaces_it_and_tables_are_merged() {
    let mut all = toml("seconds = 1\nnames = ['a', 'b']\n[inner.a]\nseconds = 2\nrate = 0.5\n").unwrap();
    all.merge(Value::nested(&["names"], "c", "NAMES"));
    all.merge(Value::nested(&["inner"], "{a={rate=0.25}}", "INNER"));
    all.merge(Value::nested(&["inner", "a", "open"], "no", "OPEN"));

    let read = Settings::deserialize(all).unwrap();

    assert_eq!((read.seconds, &*read.names), (1, &["c".to_owned()][..]));
    let inner = &read.inner["a"];
    assert_eq!((inner.seconds, inner.rate, inner.open), (2, 0.25, Some(false)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, rng_seed: proptest::test_runner::RngSeed::Fixed(7), failure_persistence: None, ..Default::default() })]

    #[test]
    fn any_text_without_outer_blanks_and_quotes_stays_as_it_is(text in "[^\\s\"'\\pC]([^\\pC]{0,12}[^\\s\\pC])?") {
        prop_assert_eq!(typed("token", &text).unwrap().token, Some(text));
    }

    #[test]
    fn no_text_ends_the_reader(text in "[\\[\\]{}=,\"'\\\\ a1]{0,24}") {
        for key in ["token", "names", "seconds", "open", "inner", "members"] {
            let _ = typed(key, &text);
        }
        let _ = Value::new(ValueSyntax::Unquoted(text), &ValueOrigin::Line(1)).deserialize_any(serde::de::IgnoredAny);
    }
}
