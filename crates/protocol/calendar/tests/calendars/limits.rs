//! Large files, and rules that would take long.

use calendar::{BadCalendar, Calendar, MAX_BYTES, MAX_EVENTS};
use presence::time::Timestamp;

fn repeated(event: &str, times: usize) -> String {
    format!(
        "BEGIN:VCALENDAR\n{}END:VCALENDAR\n",
        format!("BEGIN:VEVENT\n{event}\nEND:VEVENT\n").repeat(times)
    )
}

#[test]
fn larger_files_are_refused() {
    let large = vec![b'\n'; MAX_BYTES + 1];
    assert_eq!(Calendar::parse(&large).unwrap_err(), BadCalendar::TooLarge(MAX_BYTES + 1));

    let full = repeated("DTSTART:20260330\nTRANSP:OPAQUE", MAX_EVENTS);
    assert!(Calendar::parse(full.as_bytes()).is_ok());
    let many = repeated("DTSTART:20260330\nTRANSP:OPAQUE", MAX_EVENTS + 1);
    assert_eq!(Calendar::parse(many.as_bytes()).unwrap_err(), BadCalendar::TooManyEvents(MAX_EVENTS + 1));
}

#[test]
fn at_most_ten_lines_tell_what_was_passed_over() {
    let (_, passed_over) = Calendar::parse(repeated("DTSTART:x", 30).as_bytes()).unwrap();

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
        let file = repeated(&format!("DTSTART:10260101T000000Z\nDURATION:PT1S\nRRULE:{rule}"), times);

        let (calendar, _) = Calendar::parse(file.as_bytes()).unwrap();

        assert!(calendar.busy(Timestamp(0), Timestamp(u64::MAX), 100).len() <= 100, "{rule}");
    }
}

#[test]
fn a_meeting_is_found_beside_a_rule_for_every_second() {
    let file = repeated("DTSTART:20200101T000000Z\nDURATION:PT1S\nRRULE:FREQ=SECONDLY;BYHOUR=1", 1);
    let file = file.replace(
        "END:VCALENDAR",
        "BEGIN:VEVENT\nDTSTART:20200101T090000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY\nEND:VEVENT\nEND:VCALENDAR",
    );
    let (calendar, _) = Calendar::parse(file.as_bytes()).unwrap();

    let busy = crate::busy(&calendar, "2026-03-30", "2026-03-30");

    assert_eq!(busy, ["2026-03-30T01:00/02:00", "2026-03-30T09:00/10:00"]);
}
