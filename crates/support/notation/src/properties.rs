//! What a reader accepts prints as a text with the same value, and matches at least one party or moment.

use jiff::civil::{DateTime, date};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use crate::*;

/// Parts that texts are made of. Random characters would rarely be accepted.
const OF_PARTIES: &[&str] = &[
    "bob",
    "jörg",
    "lab.test",
    "@lab.test",
    "*",
    "@",
    "sip:",
    "tel:",
    "_",
    "X",
    "N",
    "[1-5]",
    ".",
    "!",
    "+43",
    "0",
    "100",
    "199",
    "201",
    ".0",
    "(0)",
    "-",
    "..",
    " ",
    " ",
    ",",
    ";",
    "<",
    ">",
    "\"",
    "'",
    "#",
    "%2A",
];
const OF_DAYS: &[&str] = &[
    "",
    "",
    "Mon",
    "Fri",
    "Sat-Tue",
    "Mon, Thu",
    "weekends",
    "2026-12-24",
    "28.2.2027",
    "2026-12-24 - 2026-12-26",
];
const OF_LINKS: &[&str] = &[" ", ", ", "; ", " - "];

fn text_of(parts: &'static [&'static str]) -> impl Strategy<Value = String> {
    prop::collection::vec(select(parts), 1..6).prop_map(|parts| parts.concat())
}

fn hours_text() -> impl Strategy<Value = String> {
    let clock = "(0?[0-9]|1[0-9]|2[0-4])(:00|:30|:59)?( am| pm)?";
    let times =
        prop_oneof![Just(String::new()), clock, (clock, clock).prop_map(|(from, to)| format!("{from}-{to}"))];
    let group = (select(OF_DAYS), times, select(OF_LINKS));
    prop::collection::vec(group, 1..3).prop_map(|groups| {
        let text: String = groups.iter().map(|(days, times, link)| format!("{link}{days} {times}")).collect();
        text.trim_start_matches([' ', ',', '-']).to_owned()
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1_000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_party_prints_as_itself_and_matches_somebody(text in text_of(OF_PARTIES)) {
        for ListedParty { party, .. } in parties(&text).unwrap_or_default() {
            if let Party::Name(name) = &party {
                // A name is stored as its address.
                prop_assert!(party::user_in(name, "lab.test").is_ok());
                continue;
            }
            let printed = party.to_string();
            let again = parties(&printed).map(|all| all.into_iter().map(|one| one.party).collect::<Vec<_>>());
            prop_assert_eq!(again, Ok(vec![party.clone()]), "{}", printed);
            match party {
                Party::Pattern(pattern) => prop_assert!(pattern.matches(&pattern.example())),
                Party::Number(number) => prop_assert_eq!(normalise_number(&number), Some(number)),
                Party::Address(address) => prop_assert_eq!(address::PresentityKey::of(&address.uri()), Some(address)),
                _ => {}
            }
        }
    }

    #[test]
    fn the_patterns_of_a_range_match_its_numbers_and_no_others(first in 0..999_u32, length in 1..999_u32, other in 0..1_000_u32) {
        let last = (first + length).min(999);
        let patterns = NumberRange::read(&format!("{first:03}..{last:03}")).unwrap().unwrap().patterns();

        for number in [first.saturating_sub(1), first, last, last + 1, other] {
            let matching = patterns.iter().filter(|pattern| pattern.matches(&format!("{number:03}"))).count();
            prop_assert_eq!(matching, usize::from((first..=last).contains(&number)));
        }
    }

    #[test]
    fn hours_print_as_themselves_and_hold_at_some_time(text in hours_text()) {
        for hours in Hours::read(&text).unwrap_or_default() {
            let printed = hours.to_string();
            prop_assert_eq!(Hours::read(&printed), Ok(vec![hours.clone()]));
            prop_assert_eq!(Hours::restored(&printed), Ok(hours.clone()));
            let next = |at: &DateTime| hours.next_boundary(*at);
            let mut boundaries = std::iter::successors(Some(date(2026, 1, 1).at(0, 0, 0, 0)), next).take(4);
            prop_assert!(boundaries.any(|at| hours.hold(at)), "{}", printed);
        }
    }

    #[test]
    fn a_moment_prints_as_itself_and_a_day_is_not_empty(
        text in "(20[0-9]{2}-?[01][0-9]-?[0-3][0-9]|[0-3]?[0-9][./]1?[0-9][./]20[0-9]{2})([ T][0-2]?[0-9]:[0-5]0)?( UTC| Asia/Beirut| -05:00)?",
    ) {
        if let Ok(end) = moment(&text, DayEdge::End) {
            prop_assert_eq!(moment(&end.to_string(), DayEdge::Begin), Ok(end));
            let has_time = text.replace("-05:00", "").contains(':');
            prop_assert_eq!(moment(&text, DayEdge::Begin).unwrap() < end, !has_time);
        }
    }

    #[test]
    fn a_duration_is_the_sum_of_its_parts(hours in 0..999_u64, minutes in 0..60_u64, seconds in 0..60_u64) {
        let sum = hours * 3_600 + minutes * 60 + seconds;

        for text in [
            sum.to_string(),
            format!("{hours}h {minutes:02}m {seconds}s"),
            format!("{hours}:{minutes:02}:{seconds:02}"),
            format!("PT{hours}H{minutes}M{seconds}S"),
        ] {
            prop_assert_eq!(duration(&text, TimeUnit::Seconds), Ok(sum));
        }
    }

    #[test]
    fn any_text_gets_an_answer(text in prop_oneof![any::<String>(), "[0-9:./ _*@<>é\"+pTh-]{0,24}"]) {
        for party in parties(&text).unwrap_or_default() {
            let _ = (party.users("lab.test"), party.doubt("lab.test"));
        }
        let _ = (Hours::read(&text), moment(&text, DayEdge::End), duration(&text, TimeUnit::Days), minute_of_day(&text));
    }
}
