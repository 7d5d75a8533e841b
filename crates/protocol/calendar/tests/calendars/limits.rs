//! Large files, and rules that would take long.

use calendar::BusyQuery;
use presence::time::Timestamp;

use crate::{answer, at, days};

fn repeated(event: &str, times: usize) -> String {
    format!(
        "BEGIN:VCALENDAR\n{}END:VCALENDAR\n",
        format!("BEGIN:VEVENT\n{event}\nEND:VEVENT\n").repeat(times)
    )
}

#[test]
fn a_calendar_that_is_cut_has_its_first_periods_and_the_time_of_the_cut() {
    let hourly = (0..30_000).rev().map(|hour| {
        let start = Timestamp(at("2026-03-30T00:00").0 + hour * 3_600_000).date();
        format!("DTSTART:{start}\nDURATION:PT1M")
    });
    let weekly = "DTSTART:20260330T080000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY";
    for (events, periods, cut_at) in [
        (hourly.collect::<Vec<_>>().join("\nEND:VEVENT\nBEGIN:VEVENT\n"), 100, Some("2026-04-03T04:00")),
        (format!("{weekly};INTERVAL=52"), 5, Some("2030-12-01T00:00")),
        (format!("{weekly};COUNT=100"), 100, None),
    ] {
        let times = days("2026-03-30", "2030-11-30").read(repeated(&events, 1).as_bytes()).unwrap();

        assert_eq!((times.busy.len(), times.cut_at, times.passed_over), (periods, cut_at.map(at), vec![]));
    }
}

#[test]
fn an_event_that_is_too_large_or_repeated_too_often_is_named() {
    let time = "DTSTART:20260330T080000Z\nDURATION:PT1S";
    for (more, named) in [
        ("ATTENDEE:mailto:ann@example.com\n".repeat(30_000), "too many attendees"),
        ("RRULE:FREQ=SECONDLY".to_owned(), "repeated too often"),
        ("RRULE:FREQ=DAILY\n".repeat(17), "more than 16"),
    ] {
        let (_, passed_over) =
            answer(days("2026-03-30", "2026-04-30"), repeated(&format!("{time}\n{more}"), 1));

        assert!(passed_over.len() == 1 && passed_over[0].contains(named), "{passed_over:?}");
    }
}

#[test]
fn at_most_ten_lines_tell_what_was_passed_over() {
    let (_, passed_over) = answer(days("2026-03-30", "2026-03-30"), repeated("DTSTART:x", 30));

    assert_eq!(passed_over.len(), 10);
    assert_eq!(passed_over[9], "and 21 more");
}

/// Without their limits these take from minutes to years.
#[test]
fn rules_that_never_match_or_always_do_are_read() {
    let list = |end: u8| (0..end).map(|number| number.to_string()).collect::<Vec<_>>().join(",");
    let each_second = format!("BYHOUR={};BYMINUTE={};BYSECOND={}", list(24), list(60), list(60));
    for (rule, times) in [
        ("FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30", 8_000),
        ("FREQ=DAILY;INTERVAL=7;BYDAY=MO;COUNT=4000000000", 8_000),
        ("FREQ=SECONDLY;COUNT=4000000000", 1_000),
        ("FREQ=SECONDLY", 8_000),
        (&format!("FREQ=YEARLY;BYDAY=MO;{each_second}"), 1_000),
        (&format!("FREQ=YEARLY;BYDAY=MO;BYSETPOS=-1;{each_second}"), 1_000),
    ] {
        let file = repeated(
            &format!("DTSTART:10260101T000000Z\nDURATION:PT1S\nRRULE:{rule}"),
            test_inputs::cases(times / 100, times),
        );

        let ever = BusyQuery { until: Timestamp(u64::MAX), ..days("1970-01-01", "1970-01-01") };

        assert!(answer(ever, file).0.len() <= 100, "{rule}");
    }
}

#[test]
fn a_meeting_is_found_beside_a_rule_for_every_second() {
    let file = repeated("DTSTART:20200101T000000Z\nDURATION:PT1S\nRRULE:FREQ=SECONDLY;BYHOUR=1", 1);
    let file = file.replace(
        "END:VCALENDAR",
        "BEGIN:VEVENT\nDTSTART:20200101T090000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY\nEND:VEVENT\nEND:VCALENDAR",
    );

    let busy = crate::read(&file, "2026-03-30", "2026-03-30");

    assert_eq!(busy, ["2026-03-30T01:00/02:00", "2026-03-30T09:00/10:00"]);
}
