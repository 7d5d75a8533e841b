use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

use super::*;

const ENDLESS: Work = Work::MAX;

fn time(text: &str) -> DateTime {
    Moment::parse(text).unwrap().written()
}

/// `start` is a time in UTC.
fn parse(text: &str, start: &str) -> Result<Rule, String> {
    Rule::parse(text, time(start), |until| until, Counting::ALL, &mut ENDLESS.clone())
}

/// Returns the dates of the first occurrences, with the time where it is not that of `start`.
fn occurrences(text: &str, start: &str, most: usize) -> String {
    let rule = parse(text, start).unwrap();
    let found = rule.occurrences(time(start), DateTime::MAX, most, &mut 1_000_000);
    let written = found.iter().map(|at| match at.time() == rule.start.time() {
        true => at.date().to_string(),
        false => at.strftime("%Y-%m-%dT%H:%M").to_string(),
    });
    written.collect::<Vec<_>>().join(" ")
}

#[test]
fn the_rules_that_calendar_programs_offer_are_repeated() {
    for (rule, start, expected) in [
        ("FREQ=DAILY;COUNT=3", "20260130T0900", "2026-01-30 2026-01-31 2026-02-01"),
        ("FREQ=DAILY;INTERVAL=2;UNTIL=20260203", "20260130T0900", "2026-01-30 2026-02-01 2026-02-03"),
        ("FREQ=DAILY;UNTIL=20260131T085959Z", "20260130T0900", "2026-01-30"),
        ("FREQ=WEEKLY;BYDAY=MO,FR", "20260130T0900", "2026-01-30 2026-02-02 2026-02-06"),
        ("FREQ=WEEKLY;INTERVAL=2;BYDAY=TU,SU;WKST=MO", "20260106T0900", "2026-01-06 2026-01-11 2026-01-20"),
        ("FREQ=WEEKLY;INTERVAL=2;BYDAY=TU,SU;WKST=SU", "20260106T0900", "2026-01-06 2026-01-18 2026-01-20"),
        ("FREQ=MONTHLY;BYDAY=2TU", "20260113T0900", "2026-01-13 2026-02-10 2026-03-10"),
        ("FREQ=MONTHLY;BYDAY=-1FR", "20260130T0900", "2026-01-30 2026-02-27 2026-03-27"),
        ("FREQ=MONTHLY;BYMONTHDAY=-1", "20260131T0900", "2026-01-31 2026-02-28 2026-03-31"),
        ("FREQ=MONTHLY", "20260131T0900", "2026-01-31 2026-03-31 2026-05-31"),
        (
            "FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1",
            "20260130T0900",
            "2026-01-30 2026-02-27 2026-03-31",
        ),
        ("FREQ=YEARLY", "20240229T0900", "2024-02-29 2028-02-29 2032-02-29"),
        ("FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU", "20260329T0200", "2026-03-29 2027-03-28 2028-03-26"),
        ("FREQ=YEARLY;BYWEEKNO=53", "20201231T0900", "2020-12-31 2026-12-31 2032-12-30"),
        ("FREQ=HOURLY;INTERVAL=10", "20260130T0900", "2026-01-30 2026-01-30T19:00 2026-01-31T05:00"),
        ("freq=Daily; byhour=17,9;", "20260130T0900", "2026-01-30 2026-01-30T17:00 2026-01-31"),
    ] {
        assert_eq!(occurrences(rule, start, 3), expected, "{rule}");
    }
}

#[test]
fn a_damaged_rule_is_refused_by_its_part() {
    for (rule, part) in [
        ("", "it has no FREQ"),
        ("COUNT=3", "it has no FREQ"),
        ("FREQ=FORTNIGHTLY", "\"FREQ=FORTNIGHTLY\""),
        ("FREQ=DAILY;INTERVAL=0", "\"INTERVAL=0\""),
        ("FREQ=DAILY;COUNT=0", "\"COUNT=0\""),
        ("FREQ=DAILY;UNTIL=never", "\"UNTIL=never\""),
        ("FREQ=WEEKLY;BYDAY=€", "\"BYDAY=€\""),
        ("FREQ=WEEKLY;BYDAY=1éO", "\"BYDAY=1éO\""),
        ("FREQ=MONTHLY;BYMONTHDAY=0", "\"BYMONTHDAY=0\""),
        ("FREQ=MONTHLY;BYMONTHDAY=1,", "\"BYMONTHDAY=1,\""),
        ("FREQ=YEARLY;BYEASTER=1", "\"BYEASTER=1\""),
        ("FREQ=HOURLY;BYMINUTE=0,1;BYSETPOS=1", "BYSETPOS"),
        ("FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30;COUNT=2", "COUNT"),
    ] {
        let mut work = 1_000_000;

        let refusal =
            Rule::parse(rule, time("20260130T0900"), |until| until, Counting::ALL, &mut work).unwrap_err();

        assert!(refusal.contains(part), "{rule}: {refusal}");
    }
}

#[test]
fn dtstart_counts_also_if_the_rule_does_not_match_it() {
    let rule = parse("FREQ=WEEKLY;BYDAY=MO;COUNT=3", "20260130T0900").unwrap();

    assert_eq!(rule.end(), time("20260209T0900"));
}

#[test]
fn a_search_costs_what_its_days_cost_however_old_the_rule_is() {
    for (rule, cost) in [
        ("FREQ=DAILY", 62),
        ("FREQ=DAILY;BYMONTH=2;BYMONTHDAY=30", 1),
        ("FREQ=YEARLY;BYMONTH=3;BYDAY=6MO", 31),
        ("FREQ=HOURLY", 31 * 25),
        ("FREQ=SECONDLY", 10_000),
    ] {
        let rule = parse(rule, "10260101T0000").unwrap();
        let mut work = 10_000;

        rule.occurrences(time("20260301"), time("20260331T235959"), usize::MAX, &mut work);

        assert_eq!(10_000 - work, cost, "{rule:?}");
    }
}

/// The first occurrences that the crate `rrule` finds.
fn reference(rule: &str, start: DateTime, most: usize) -> Vec<DateTime> {
    let start = start.strftime("%Y%m%dT%H%M%SZ");
    let set: rrule::RRuleSet = format!("DTSTART:{start}\nRRULE:{rule}").parse().unwrap();
    set.into_iter().take(most).map(|at| time(&at.format("%Y%m%dT%H%M%S").to_string())).collect()
}

fn list(name: &'static str, values: &'static [&'static str]) -> impl Strategy<Value = String> {
    subsequence(values, 0..=2).prop_map(move |values| match values.is_empty() {
        true => String::new(),
        false => format!(";{name}={}", values.join(",")),
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: test_inputs::cases(100, 500), rng_seed: RngSeed::Fixed(5545), failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn occurrences_are_those_of_another_implementation(
        frequency in select(&["YEARLY", "MONTHLY", "WEEKLY", "DAILY", "HOURLY"][..]),
        interval in 1..5,
        week_start in select(&["MO", "SU", "WE"][..]),
        months in list("BYMONTH", &["1", "2", "6", "12"]),
        month_days in list("BYMONTHDAY", &["1", "13", "29", "31", "-1", "-30"]),
        weekdays in list("BYDAY", &["MO", "TU", "FR", "SU"]),
        numbered in list("BYDAY", &["1MO", "2TU", "-1FR", "5SU"]),
        hours in list("BYHOUR", &["0", "9", "23"]),
        positions in list("BYSETPOS", &["1", "2", "-1"]),
        day in 0..800_i64,
    ) {
        let is_long = ["YEARLY", "MONTHLY"].contains(&frequency);
        let days = if is_long && !numbered.is_empty() { numbered } else { weekdays };
        let month_days = if frequency == "WEEKLY" { String::new() } else { month_days };
        // The other counts the positions of the first week from DTSTART.
        let has_days = !days.is_empty() || !month_days.is_empty();
        let is_positioned = has_days && !["HOURLY", "WEEKLY"].contains(&frequency);
        let positions = if is_positioned { positions } else { String::new() };
        let rule = format!(
            "FREQ={frequency};INTERVAL={interval};WKST={week_start}{months}{month_days}{days}{hours}{positions}"
        );
        let start = time("20240101T0900").saturating_add(day.days());

        let parsed = Rule::parse(&rule, start, |until| until, Counting::ALL, &mut ENDLESS.clone()).unwrap();
        let found = parsed.occurrences(start, time("20281231T235959"), 40, &mut ENDLESS.clone());

        // No more than these, because the other would search until the year 10000.
        let expected = reference(&rule, start, found.len());
        prop_assert_eq!(found, expected, "{} from {}", rule, start);
    }
}
