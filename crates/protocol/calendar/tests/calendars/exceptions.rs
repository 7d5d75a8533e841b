//! Occurrences that are added, moved or left out.

use crate::{event, read};

/// Repeated at 9 o'clock in Berlin from Monday, 23 March 2026.
const DAILY: &str = "UID:1
    DTSTART;TZID=Europe/Berlin:20260323T090000
    DTEND;TZID=Europe/Berlin:20260323T100000
    RRULE:FREQ=DAILY;COUNT=5";

#[test]
fn single_occurrences_are_left_out_and_added() {
    for (exception, expected) in [
        ("", "23T08 24T08 25T08 26T08 27T08"),
        ("EXDATE;TZID=Europe/Berlin:20260324T090000,20260325T090000", "23T08 26T08 27T08"),
        ("EXDATE:20260324T080000Z\nEXDATE:20260325T080000Z", "23T08 26T08 27T08"),
        ("EXDATE;VALUE=DATE:20260323", "24T08 25T08 26T08 27T08"),
        ("EXDATE;TZID=Europe/Berlin:20260324T100000", "23T08 24T08 25T08 26T08 27T08"),
        ("EXDATE:never", "23T08 24T08 25T08 26T08 27T08"),
        ("RDATE;TZID=Europe/Berlin:20260330T090000", "23T08 24T08 25T08 26T08 27T08 30T07"),
        ("RDATE;VALUE=PERIOD:20260322T080000Z/PT3H", "22T08 23T08 24T08 25T08 26T08 27T08"),
        ("RDATE:20260330T070000Z\nEXDATE:20260330T070000Z", "23T08 24T08 25T08 26T08 27T08"),
    ] {
        let busy = read(&event(&format!("{DAILY}\n{exception}")), "2026-03-20", "2026-04-10");

        assert_eq!(starts(&busy), expected, "{exception}");
    }
}

#[test]
fn a_moved_occurrence_replaces_the_original_one() {
    for (replacement, expected) in [
        (
            "RECURRENCE-ID;TZID=Europe/Berlin:20260324T090000\nDTSTART:20260324T150000Z\nDURATION:PT1H",
            "23T08 24T15 25T08 26T08 27T08",
        ),
        (
            "RECURRENCE-ID:20260324T080000Z\nDTSTART:20260402T150000Z\nDURATION:PT1H",
            "23T08 25T08 26T08 27T08 02T15",
        ),
        (
            "RECURRENCE-ID;VALUE=DATE:20260324\nDTSTART:20260324T150000Z\nDURATION:PT1H",
            "23T08 24T15 25T08 26T08 27T08",
        ),
        (
            "RECURRENCE-ID:20260324T080000Z\nDTSTART:20260324T080000Z\nDURATION:PT1H\nSTATUS:CANCELLED",
            "23T08 25T08 26T08 27T08",
        ),
        (
            "RECURRENCE-ID:20260324T080000Z\nDTSTART:20260324T080000Z\nDURATION:PT1H\nTRANSP:TRANSPARENT",
            "23T08 25T08 26T08 27T08",
        ),
        (
            "RECURRENCE-ID:20260323T080000Z\nDTSTART:20260323T080000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY",
            "23T08 24T08 25T08 26T08 27T08",
        ),
    ] {
        let moved = format!("{DAILY}\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n{replacement}");
        let other = format!(
            "{}\nEND:VEVENT\nBEGIN:VEVENT\nUID:2\n{replacement}",
            DAILY.replace("COUNT=5", "COUNT=1")
        );

        assert_eq!(starts(&read(&event(&moved), "2026-03-20", "2026-04-10")), expected, "{replacement}");
        // That of an event that is not in the file stands for itself.
        assert!(starts(&read(&event(&other), "2026-03-20", "2026-04-10")).contains("23T08"), "{replacement}");
    }
}

#[test]
fn whole_days_are_repeated() {
    for (rule, expected) in [
        ("RRULE:FREQ=DAILY;COUNT=3\nEXDATE;VALUE=DATE:20260328", "26T23 28T23"),
        ("RRULE:FREQ=DAILY;UNTIL=20260329", "26T23 27T23 28T23"),
        ("RRULE:FREQ=DAILY;UNTIL=20260328T230000Z", "26T23 27T23 28T23"),
        ("RRULE:FREQ=DAILY;UNTIL=20260329T000000Z", "26T23 27T23 28T23"),
        ("RRULE:FREQ=DAILY;UNTIL=20260329T235959Z", "26T23 27T23 28T23"),
        ("RRULE:FREQ=WEEKLY;BYDAY=FR,SU;COUNT=3", "26T23 28T23 02T22"),
        ("RDATE;VALUE=DATE:20260331", "26T23 30T22"),
    ] {
        let file = event(&format!("DTSTART;VALUE=DATE:20260327\nUID:1\n{rule}"));
        let file = file.replacen("BEGIN:VEVENT", "X-WR-TIMEZONE:Europe/Berlin\r\nBEGIN:VEVENT", 1);

        // Each day by itself, because those that follow each other are joined.
        let (calendar, _) = calendar::Calendar::parse(file.as_bytes()).unwrap();
        let noons =
            (20..=31).map(|day| format!("2026-03-{day}")).chain((1..=9).map(|day| format!("2026-04-0{day}")));
        let days = noons.filter(|day| {
            let noon = crate::at(&format!("{day}T12:00"));
            !calendar.busy(noon, presence::time::Timestamp(noon.0 + 1), 1).is_empty()
        });

        let expected: Vec<_> =
            expected.split(' ').map(|start| start[..2].parse::<u8>().unwrap() % 31 + 1).collect();
        let days: Vec<u8> = days.map(|day| day[8..].parse().unwrap()).collect();
        assert_eq!(days, expected, "{rule}");
    }
}

/// Returns day and hour of each begin.
fn starts(busy: &[String]) -> String {
    busy.iter().map(|busy| &busy[8..13]).collect::<Vec<_>>().join(" ")
}
