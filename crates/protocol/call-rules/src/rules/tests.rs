use std::assert_matches;

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, RngSeed};

use super::*;

/// All precedences in one document.
const RULES: &str = r#"{
    "time_zone": "Europe/Vienna",
    "do_not_disturb": {"hours": "Mon-Fri 8:00-18:00", "ring_through": ["100", "_2XX"]},
    "ring_through": ["300", "_+43X.", "sip:boss@lab.test"],
    "forward": {
        "away": {"always": [{"to": "401", "hours": "Mon-Fri 8-18"}, {"to": "402", "hours": "Sat"}], "busy": 403},
        "chat": {},
        "dnd": {"always": "404"},
        "default": {"busy": "405", "no_answer": {"to": "sip:voicemail@lab.test", "after": 25}}
    }
}"#;

/// 2026-07-27 is a Monday, and Vienna is 2 hours ahead of UTC.
const MONDAY_NOON: &str = "2026-07-27T12:00+02:00";
const SATURDAY: &str = "2026-08-01T12:00+02:00";
const SUNDAY: &str = "2026-08-02T12:00+02:00";

#[test]
fn a_call_is_not_forwarded_to_its_caller_nor_to_an_address_that_it_has_visited() {
    let rules = CallRules::parse(
        br#"{"forward": {"default": {"always": ["200", "carol@lab.test"], "busy": "200"}}}"#,
    )
    .unwrap();
    let decide = |caller, visited: &[String]| {
        rules.decide(
            &Call { caller, aliases: &[], visited, status: Status::Available, now: Timestamp(0) },
            None,
        )
    };

    assert_eq!(decide("sip:100@lab.test", &[]), Decision::Forward("200".parse().unwrap()));
    assert_eq!(decide("sip:200@192.0.2.1", &[]), Decision::Forward("carol@lab.test".parse().unwrap()));
    assert_eq!(
        decide("200", &["sip:carol@lab.test".into()]),
        Decision::Ring { if_busy: None, if_unanswered: None }
    );
}

#[test]
fn do_not_disturb_redirects_only_by_its_own_forward_and_only_after_a_new_write() {
    let decide = |rules: &CallRules, caller| {
        let call =
            Call { caller, aliases: &[], visited: &[], status: Status::DoNotDisturb, now: Timestamp(0) };
        rules.decide(&call, None)
    };
    let refused = Decision::Refuse { reason: DO_NOT_DISTURB.into() };
    let old = parse(r#"{"do_not_disturb": {"ring_through": "100"}, "forward": {"dnd": {"always": "600"}}}"#);
    let declined =
        parse(r#"{"do_not_disturb": {"redirects": false}, "forward": {"dnd": {"always": "600"}}}"#);
    let by_default = parse(r#"{"forward": {"default": {"always": "600"}}}"#);

    let saved = parse(&old.clone().saved().to_json());

    assert_eq!(decide(&saved, "101"), Decision::Forward("600".parse().unwrap()));
    assert_eq!(decide(&saved, "100"), Decision::Ring { if_busy: None, if_unanswered: None });
    assert_eq!(decide(&saved, "600"), refused, "a call does not go back to its caller");
    assert!(saved.idle_redirection().is_none() && old.idle_redirection().is_some());
    for rules in [old, declined.saved(), by_default.saved(), saved.without_forwards()] {
        assert_eq!(decide(&rules, "101"), refused, "{rules:?}");
    }
}

#[test]
fn without_settings_only_do_not_disturb_refuses() {
    for document in ["{}", "null", "[]", r#"{"forward": {"away": null}, "ring_through": []}"#] {
        let rules = CallRules::parse(document.as_bytes()).unwrap();

        for status in Status::names().filter_map(Status::parse) {
            let expected = match status {
                Status::DoNotDisturb => "refuse: Do not disturb",
                _ => "ring",
            };
            assert_eq!(decide(&rules, "100", status, MONDAY_NOON), expected, "{document} {status:?}");
        }
        assert_eq!(rules.next_change(Timestamp(0)), None);
    }
}

#[test]
fn do_not_disturb_precedes_lists_and_these_precede_forwards() {
    let rules = CallRules::parse(RULES.as_bytes()).unwrap();

    for (status, caller, at, decision) in [
        (Status::DoNotDisturb, "sip:999@lab.test", MONDAY_NOON, "refuse: Do not disturb"),
        (Status::DoNotDisturb, "", MONDAY_NOON, "refuse: Do not disturb"),
        // On the list of forwards only.
        (Status::DoNotDisturb, "300", MONDAY_NOON, "refuse: Do not disturb"),
        (Status::DoNotDisturb, "sip:100@lab.test", MONDAY_NOON, "ring"),
        (Status::DoNotDisturb, "tel:299", MONDAY_NOON, "ring"),
        // Outside its hours the forwards of the status apply.
        (Status::DoNotDisturb, "999", SUNDAY, "forward: 404"),
        (Status::DoNotDisturb, "100", SUNDAY, "forward: 404"),
        (Status::DoNotDisturb, "300", SUNDAY, "ring"),
        (Status::Away, "999", MONDAY_NOON, "forward: 401"),
        (Status::Away, "999", SATURDAY, "forward: 402"),
        (Status::Away, "999", SUNDAY, "ring, busy: 403"),
        (Status::Away, "", MONDAY_NOON, "forward: 401"),
        (Status::Away, "300", MONDAY_NOON, "ring"),
        (Status::Away, "sip:+431234@gateway.test", MONDAY_NOON, "ring"),
        (Status::Away, "sip:boss@lab.test;transport=tls", MONDAY_NOON, "ring"),
        (Status::Away, "sip:boss@other.test", MONDAY_NOON, "forward: 401"),
        (Status::Chat, "999", MONDAY_NOON, "ring"),
        (Status::Available, "999", MONDAY_NOON, "ring, busy: 405, after 25 s: sip:voicemail@lab.test"),
        (Status::OnThePhone, "999", MONDAY_NOON, "ring, busy: 405, after 25 s: sip:voicemail@lab.test"),
    ] {
        assert_eq!(decide(&rules, caller, status, at), decision, "{status:?} {caller} {at}");
    }
}

/// The time conditions of Grandstream's UCM.
#[test]
fn office_hours_and_holidays_can_be_combined() {
    const OFFICE: &str = r#""hours": "Mon-Fri 9:00-17:00""#;
    const OUT_OF_OFFICE: &str = r#""except": "Mon-Fri 9:00-17:00""#;
    const HOLIDAY: &str = r#""hours": "2026-07-28""#;
    const OUT_OF_HOLIDAY: &str = r#""except": "2026-07-28""#;
    let tuesday = "2026-07-28T12:00+02:00";

    for (conditions, monday_holds, tuesday_holds, sunday_holds) in [
        (&[OFFICE][..], true, true, false),
        (&[OUT_OF_OFFICE], false, false, true),
        (&[HOLIDAY], false, true, false),
        (&[OUT_OF_HOLIDAY], true, false, true),
        (&[OUT_OF_OFFICE, HOLIDAY], false, true, true),
        (&[&format!("{OFFICE}, {OUT_OF_HOLIDAY}")], true, false, false),
    ] {
        let forwards: Vec<_> = conditions.iter().map(|one| format!(r#"{{"to": 200, {one}}}"#)).collect();
        let forwards = forwards.join(", ");
        let rules = parse(&format!(
            r#"{{"time_zone": "europe/vienna", "forward": {{"default": {{"always": [{forwards}]}}}}}}"#
        ));

        for (at, holds) in [(MONDAY_NOON, monday_holds), (tuesday, tuesday_holds), (SUNDAY, sunday_holds)] {
            let expected = if holds { "forward: 200" } else { "ring" };
            assert_eq!(decide(&rules, "", Status::Available, at), expected, "{conditions:?} {at}");
        }
    }
}

#[test]
fn calls_can_be_refused_each_night_in_every_status() {
    let rules = parse(
        r#"{"time_zone": "Europe/Vienna",
            "do_not_disturb": {"in_every_status": true, "hours": "22:00-06:00", "ring_through": "100"}}"#,
    );
    let night = "2026-07-27T23:00+02:00";

    let quiet = |is_quiet, until| Some(QuietHours { is_quiet, until: Some(time(until)) });
    assert_eq!(rules.quiet_hours(time(MONDAY_NOON)), quiet(false, "2026-07-27T22:00+02:00"));
    assert_eq!(rules.quiet_hours(time(night)), quiet(true, "2026-07-28T06:00+02:00"));
    assert_eq!(parse(RULES).quiet_hours(time(MONDAY_NOON)), None);
    assert_eq!(decide(&rules, "999", Status::Available, night), "refuse: Do not disturb");
    assert_eq!(decide(&rules, "100", Status::Available, night), "ring");
    assert_eq!(decide(&rules, "999", Status::Available, MONDAY_NOON), "ring");
    let call = Call { caller: "", aliases: &[], visited: &[], status: Status::Away, now: time(night) };
    let refusal = Decision::Refuse { reason: "Do not disturb".into() };
    assert_eq!(rules.decide(&call, Some("Back at noon")), refusal);
}

#[test]
fn the_clock_of_the_user_decides_when_clocks_change() {
    for (zone, hours, changes) in [
        // 2:00 is followed by 3:00.
        ("Europe/Vienna", "Sun 02:15-02:45", &["2026-04-05T02:15+02:00"][..]),
        ("Europe/Vienna", "Sun 02:30-08:00", &["2026-03-29T03:00+02:00", "2026-03-29T08:00+02:00"]),
        ("Europe/Vienna", "Sat 22:00-02:30", &["2026-03-28T22:00+01:00", "2026-03-29T03:00+02:00"]),
        (
            "Europe/Vienna",
            "08:00-18:00",
            &[
                "2026-03-27T18:00+01:00",
                "2026-03-28T08:00+01:00",
                "2026-03-28T18:00+01:00",
                "2026-03-29T08:00+02:00",
            ],
        ),
        ("America/New_York", "Sun 00:00-03:00", &["2026-03-29T00:00-04:00", "2026-03-29T03:00-04:00"]),
        ("Asia/Kathmandu", "Sun 00:00-03:00", &["2026-03-29T00:00+05:45", "2026-03-29T03:00+05:45"]),
        ("UTC", "Sun", &["2026-03-29T00:00Z", "2026-03-30T00:00Z"]),
        ("UTC", "2026-12-24", &["2026-12-24T00:00Z", "2026-12-25T00:00Z", ""]),
        // 3:00 is followed by 2:00.
        (
            "Europe/Vienna",
            "2026-10-24 22:00-02:30",
            &[
                "2026-10-24T22:00+02:00",
                "2026-10-25T02:30+02:00",
                "2026-10-25T02:00+01:00",
                "2026-10-25T02:30+01:00",
                "",
            ],
        ),
        // Half an hour before 2:00 comes twice.
        (
            "Australia/Lord_Howe",
            "Sun 01:45-08:00",
            &[
                "2026-03-29T01:45+11:00",
                "2026-03-29T08:00+11:00",
                "2026-04-05T01:45+11:00",
                "2026-04-05T01:30+10:30",
            ],
        ),
    ] {
        let rules = with_hours(zone, &[hours]);
        let mut at = time("2026-03-27T12:00Z");

        for change in changes.iter().copied() {
            let next = rules.next_change(at);

            assert_eq!(next.map(shown), (!change.is_empty()).then(|| shown(time(change))), "{zone} {hours}");
            let Some(next) = next else { break };
            assert_ne!(holds(&rules, Timestamp(next.0 - 1)), holds(&rules, next), "{zone} {hours}");
            at = next;
        }
    }
}

#[test]
fn hours_without_a_gap_do_not_change() {
    let rules =
        with_hours("Europe/Vienna", &["Mon-Fri 8:00-18:00", "Mon-Fri 18:00-20:00", "Mon-Fri 9:00-12:00"]);

    assert_eq!(rules.next_change(time(MONDAY_NOON)), Some(time("2026-07-27T20:00+02:00")));
    // Nothing changes at all; the answer is only an earlier time than needed.
    let next = with_hours("UTC", &["00:00-24:00"]).next_change(time(MONDAY_NOON)).unwrap();
    assert!(next > time("2026-08-20T00:00Z"), "{next:?}");
}

#[test]
fn no_time_is_too_late_to_decide() {
    let rules = parse(RULES);

    for now in [0, i64::MAX as u64, 253_402_207_200_000, 253_402_207_199_999, u64::MAX].map(Timestamp) {
        rules.decide(&Call { caller: "", aliases: &[], visited: &[], status: Status::Away, now }, None);
        let next = rules.next_change(now);
        assert!(next.is_none_or(|next| next > now), "{now:?} {next:?}");
    }
}

#[test]
fn a_reason_is_a_phrase_of_one_line() {
    for (comment, reason) in [
        ("In a meeting", "In a meeting"),
        (" bis\r\nVia: 3\u{0}  Uhr ", "bis Via: 3 Uhr"),
        ("Büro {\"Wien\"} <1>", "Büro ('Wien') (1)"),
        ("100% #1 a\\b", "100 1 a/b"),
        ("", "Do not disturb"),
        ("\n\t%", "Do not disturb"),
        (&"é".repeat(1000), &"é".repeat(100)),
    ] {
        let call =
            Call { caller: "", aliases: &[], visited: &[], status: Status::DoNotDisturb, now: Timestamp(0) };

        let decision = CallRules::default().decide(&call, Some(comment));

        assert_eq!(decision, Decision::Refuse { reason: reason.into() });
    }
}

#[test]
fn short_forms_are_stored_in_full() {
    let short = r#"{"time_zone": " europe/vienna", "ring_through": "100\n\n_2-XX\n", "forward": {" Busy": {"busy": 200,
        "no_answer": {"to": "+43 (0)1 23-45", "after": "30", "hours": ["8.00 - 18.00"]}}, "Default": {"always": null}}}"#;
    let full = r#"{"time_zone":"Europe/Vienna","ring_through":["100","_2XX"],"forward":{"on-the-phone":{"busy":[{"to":"200"}],"no_answer":[{"to":"+4312345","after":30,"hours":["08:00-18:00"]}]}}}"#;

    let rules = parse(short);

    assert_eq!(rules.to_json(), full);
    assert_eq!(parse(full), rules);
    assert_eq!(CallRules::default().to_json(), "{}");
}

#[test]
fn an_error_names_the_value_the_reason_and_the_remedy() {
    for (document, error) in [
        ("", "not valid JSON: EOF while parsing a value at line 1 column 0; correct them"),
        ("{} {}", "not valid JSON: trailing characters at line 1 column 4"),
        ("{\"forward\": {\"away\": \u{0}", "not valid JSON"),
        ("\"x\"", "invalid type: string \"x\", expected an object in { }"),
        ("[1]", "expected an object in { }"),
        (r#"{"forwards": {}}"#, "unknown field `forwards`, expected one of `time_zone`, `do_not_disturb`"),
        (r#"{"forward": {"away": {"allways": 1}}}"#, "unknown field `allways`, expected one of `always`"),
        (r#"{"forward": {"away": {"always": {"two": 1}}}}"#, "unknown field `two`, expected one of `to`"),
        (r#"{"forward": {"away": {"always": {"after": 1}}}}"#, "missing field `to`"),
        (
            r#"{"forward": {"away": {"always": true}}}"#,
            "invalid type: boolean `true`, expected a value or a list",
        ),
        (r#"{"forward": {"away": {"always": [true]}}}"#, "expected a target as \"200\""),
        (r#"{"forward": {"away": {"always": ""}}}"#, "\"\" is neither a number nor a URI; write"),
        (r#"{"forward": {"sleepy": {}}}"#, "\"sleepy\" is not a status; write one of donotdisturb, ringing"),
        (
            r#"{"forward": {"busy": {}, "on-the-phone": {}}}"#,
            "\"on-the-phone\" is a status that is there already",
        ),
        (r#"{"forward": {"default": {}, "default": {}}}"#, "\"default\" is a status that is there already"),
        (r#"{"ring_through": [], "ring_through": []}"#, "duplicate field `ring_through`"),
        (r#"{"ring_through": ["1XX"]}"#, "\"1XX\" is neither a number nor an address; write"),
        ("{\"time_zone\":\n \"Vienna\"}", "\"Vienna\" is not a time zone; write a name of the IANA database"),
        (
            r#"{"do_not_disturb": {"hours": "8-25"}}"#,
            "\"8-25\" has a time that is not from 00:00 to 24:00; write",
        ),
        (r#"{"do_not_disturb": {"hours": "8-18"}}"#, "the hours have no time zone; add"),
        (
            r#"{"do_not_disturb": {"in_every_status": "yes"}}"#,
            "invalid type: string \"yes\", expected a boolean",
        ),
        (
            r#"{"forward": {"away": {"no_answer": {"to": 1, "after": 0}}}}"#,
            "\"0\" is not a delay; write 1 to 600",
        ),
        (r#"{"forward": {"away": {"no_answer": {"to": 1, "after": -1}}}}"#, "expected a text in quotes"),
        (r#"{"forward": {"away": {"busy": {"to": 1, "after": 5}}}}"#, "\"1\" has a delay, which only"),
    ] {
        let refusal = CallRules::parse(document.as_bytes()).unwrap_err().to_string();

        assert!(refusal.contains(error), "{document}: {refusal}");
    }
}

#[test]
fn the_documented_example_is_valid() {
    let lines = include_str!("../document.rs").lines().skip_while(|line| !line.ends_with("```json")).skip(1);
    let example: String =
        lines.map_while(|line| line.strip_prefix("//! ")).take_while(|line| *line != "```").collect();

    assert!(parse(&example).next_change(time(MONDAY_NOON)).is_some());
}

#[test]
fn long_callers_are_compared_in_one_pass() {
    let patterns = vec![r#""_X[0-9]!", "_XX.""#; 128].join(",");
    let rules =
        parse(&format!(r#"{{"ring_through": [{patterns}], "forward": {{"default": {{"always": 200}}}}}}"#));

    for (part, decision) in [
        ("12", "ring"),
        ("(0)", "forward: 200"),
        ("-", "forward: 200"),
        ("+", "forward: 200"),
        ("@", "forward: 200"),
    ] {
        assert_eq!(decide(&rules, &part.repeat(100_000), Status::Away, MONDAY_NOON), decision, "{part}");
    }
}

#[test]
fn a_target_that_leads_back_is_refused_in_new_settings_only() {
    let document = br#"{"forward": {"away": {"no_answer": ["200", "+43 1 23456"]}}}"#;

    let refusal = CallRules::parse_for(document, &["sip:alice@lab.test", "tel:+43-1-23456"]).unwrap_err();

    assert_eq!(refusal, BadRules::OwnAddress("+43123456".into()));
    assert!(CallRules::parse_for(document, &["sip:alice@lab.test"]).is_ok());
    assert!(CallRules::parse(document).is_ok());
}

#[test]
fn the_parts_of_a_document_have_limits() {
    let list = |value: &str, count: usize| vec![value; count].join(",");
    let forwards = |count| format!(r#"{{"forward": {{"away": {{"busy": [{}]}}}}}}"#, list("1", count));
    let callers = |count| format!(r#"{{"ring_through": [{}]}}"#, list("1", count));
    // Each time counts for each date.
    let hours = |count| {
        let hours = format!("{} {}", list("2026-12-24", 16), list("8-18", count / 16));
        format!(r#"{{"time_zone": "UTC", "do_not_disturb": {{"hours": "{hours}"}}}}"#)
    };

    for (document, limit) in [
        (&forwards as &dyn Fn(usize) -> String, CallRules::MAX_FORWARDS),
        (&callers, CallRules::MAX_CALLERS),
        (&hours, CallRules::MAX_HOURS),
    ] {
        assert!(CallRules::parse(document(limit).as_bytes()).is_ok());
        let refusal = CallRules::parse(document(limit + 16).as_bytes()).unwrap_err();
        assert_matches!(refusal, BadRules::TooMany { limit: named, .. } if named == limit, "{refusal}");
    }
    let padded = |length: usize| format!("{}{{}}", " ".repeat(length - 2));
    assert!(CallRules::parse_for(padded(CallRules::MAX_BYTES).as_bytes(), &["100"]).is_ok());
    let refusal = CallRules::parse_for(padded(CallRules::MAX_BYTES + 1).as_bytes(), &["100"]).unwrap_err();
    assert_eq!(refusal, BadRules::TooLarge(CallRules::MAX_BYTES + 1));
    // Deep documents do not exhaust the stack.
    assert!(CallRules::parse("[".repeat(30_000).as_bytes()).is_err());
}

/// In full, the document has more bytes than in its short form.
#[test]
fn what_is_accepted_can_be_stored_and_read_again() {
    let address = format!("sip:{}@lab.test", "é".repeat(80));
    let document = format!(r#"{{"ring_through": [{}]}}"#, vec![format!("{address:?}"); 180].join(","));
    assert!(document.len() < CallRules::MAX_BYTES);

    let refusal = CallRules::parse_for(document.as_bytes(), &["100"]).unwrap_err();

    assert_matches!(refusal, BadRules::TooLarge(_), "{refusal}");
}

/// The same cases in every run.
fn seeded() -> ProptestConfig {
    let mut config = ProptestConfig::with_cases(64);
    config.rng_algorithm = RngAlgorithm::ChaCha;
    config.rng_seed = RngSeed::Fixed(1);
    config.failure_persistence = None;
    config
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn the_next_change_is_the_first_minute_with_another_state(
        zone in prop::sample::select(vec!["Europe/Vienna", "America/New_York", "Australia/Lord_Howe", "Africa/Casablanca", "UTC"]),
        hours in prop::collection::vec((0..7_usize, 0..7_usize, 0..96_u16, 0..96_u16), 1..4),
        // Around the changes of clocks in 2026.
        day in prop::sample::select(vec!["2026-03-07", "2026-03-28", "2026-04-04", "2026-07-01", "2026-10-03", "2026-10-24", "2026-10-31"]),
        minute in 0..1440_u64,
    ) {
        let name = |day: usize| ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"][day];
        let time_of = |quarter: u16| format!("{}:{:02}", quarter / 4, quarter % 4 * 15);
        let hours: Vec<_> = hours
            .iter()
            .map(|&(first, last, from, to)| {
                let to = if from == to { (to + 1) % 96 } else { to };
                format!("{}-{} {}-{}", name(first), name(last), time_of(from), time_of(to))
            })
            .collect();
        let rules = with_hours(zone, &hours.iter().map(String::as_str).collect::<Vec<_>>());
        let now = Timestamp(time(&format!("{day}T00:00Z")).0 + minute * 60_000);

        let mut later = (1..3 * 1440).map(|minutes| Timestamp(now.0 + minutes * 60_000));
        let change = later.clone().find(|&at| holds(&rules, at) != holds(&rules, now));

        let next = rules.next_change(now);
        match change {
            Some(_) => prop_assert_eq!(next, change, "{} {:?}", zone, hours),
            None => prop_assert!(next.is_none_or(|next| next > later.next_back().unwrap())),
        }
        prop_assert_eq!(&parse(&rules.to_json()), &rules);
    }

    #[test]
    fn any_input_gets_an_answer(text in any::<String>(), bytes in any::<Vec<u8>>(), now in any::<u64>()) {
        let _ = CallRules::parse(&bytes);
        for part in ["time_zone", "ring_through", "forward"] {
            let _ = CallRules::parse_for(format!("{{{part:?}: {text:?}}}").as_bytes(), &[&text]);
        }
        for text in [text.clone(), format!("_{text}"), format!("tel:{text}"), format!("sip:{text}@lab.test")] {
            // An accepted value is the same after it was stored.
            if let Ok(target) = text.parse::<ForwardTarget>() {
                prop_assert_eq!(target.to_string().parse(), Ok(target));
            }
            if let Ok(target) = ForwardTarget::read(&text) {
                prop_assert_eq!(ForwardTarget::read(target.as_str()), Ok(target));
            }
            for callers in Callers::read(&text).unwrap_or_default() {
                prop_assert_eq!(json::Line::restored(&callers.to_string()), Ok(callers));
            }
            let call = Call { caller: &text, aliases: &[], visited: &[], status: Status::Away, now: Timestamp(now) };
            parse(RULES).decide(&call, Some(&text));
        }
    }
}

fn parse(document: &str) -> CallRules {
    CallRules::parse(document.as_bytes()).unwrap()
}

fn with_hours(zone: &str, hours: &[&str]) -> CallRules {
    parse(&format!(
        r#"{{"time_zone": {zone:?}, "forward": {{"default": {{"always": {{"to": 200, "hours": {hours:?}}}}}}}}}"#
    ))
}

fn time(text: &str) -> Timestamp {
    Timestamp(text.parse::<jiff::Timestamp>().unwrap().as_millisecond() as u64)
}

fn shown(at: Timestamp) -> String {
    at.date().to_string()
}

fn holds(rules: &CallRules, now: Timestamp) -> bool {
    let call = Call { caller: "", aliases: &[], visited: &[], status: Status::Available, now };
    matches!(rules.decide(&call, None), Decision::Forward(_))
}

/// Formats a decision in one line.
fn decide(rules: &CallRules, caller: &str, status: Status, at: &str) -> String {
    match rules.decide(&Call { caller, aliases: &[], visited: &[], status, now: time(at) }, None) {
        Decision::Ring { if_busy, if_unanswered } => {
            let busy = if_busy.map(|to| format!(", busy: {to}"));
            let unanswered = if_unanswered.map(|(to, delay)| format!(", after {delay} s: {to}"));
            format!("ring{}{}", busy.unwrap_or_default(), unanswered.unwrap_or_default())
        }
        Decision::Forward(to) => format!("forward: {to}"),
        Decision::Refuse { reason } => format!("refuse: {reason}"),
    }
}

impl CallRules {
    fn next_change(&self, now: Timestamp) -> Option<Timestamp> {
        self.next_change_of(&self.document.conditions().collect::<Vec<_>>(), now)
    }
}
