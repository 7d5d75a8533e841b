//! Occurrences that are added, moved or left out.

use calendar::BusyQuery;
use presence::time::Timestamp;

use crate::{answer, days, event, read};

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
        ("EXDATE:20260324T090000", "23T08 25T08 26T08 27T08"),
        ("RDATE;VALUE=DATE:20260330", "23T08 24T08 25T08 26T08 27T08 30T07"),
        ("RRULE:FREQ=WEEKLY;COUNT=2", "23T08 24T08 25T08 26T08 27T08 30T07"),
        ("RRULE:FREQ=WEEKLY;BYDAY=SA;COUNT=1", "23T08 24T08 25T08 26T08 27T08 28T08"),
        ("EXRULE:FREQ=DAILY;INTERVAL=2", "24T08 26T08"),
        ("EXRULE:FREQ=WEEKLY;BYDAY=TU,TH;COUNT=1", "23T08 25T08 26T08 27T08"),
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
        let noons =
            (20..=31).map(|day| format!("2026-03-{day}")).chain((1..=9).map(|day| format!("2026-04-0{day}")));
        let days = noons.filter(|day| {
            let noon = crate::at(&format!("{day}T12:00"));
            let query = BusyQuery { from: noon, until: Timestamp(noon.0 + 1), ..days(day, day) };
            !answer(query, &file).0.is_empty()
        });

        let expected: Vec<_> =
            expected.split(' ').map(|start| start[..2].parse::<u8>().unwrap() % 31 + 1).collect();
        let days: Vec<u8> = days.map(|day| day[8..].parse().unwrap()).collect();
        assert_eq!(days, expected, "{rule}");
    }
}

#[test]
fn the_newest_version_of_an_event_counts_wherever_it_stands() {
    let moved = "RECURRENCE-ID:20260324T080000Z\nDURATION:PT1H\nDTSTART:20260324";
    for (versions, expected) in [
        (vec!["SEQUENCE:1\nDTSTART:20260323T140000Z\nDURATION:PT1H".to_owned()], "23T14"),
        (vec!["SEQUENCE:1\nDTSTART:20200101T140000Z\nDURATION:PT1H".to_owned()], ""),
        (vec!["SEQUENCE:1\nSTATUS:CANCELLED".to_owned()], ""),
        (
            vec![format!("{moved}T110000Z\nSEQUENCE:10"), format!("{moved}T150000Z\nSEQUENCE:9")],
            "23T08 24T11 25T08 26T08 27T08",
        ),
        (
            vec![
                format!("{moved}T110000Z\nDTSTAMP:20260301T000000Z"),
                format!("{moved}T150000Z\nDTSTAMP:20260302T000000Z"),
            ],
            "23T08 24T15 25T08 26T08 27T08",
        ),
    ] {
        let mut events: Vec<_> = versions.iter().map(|version| format!("UID:1\n{version}")).collect();
        events.push(DAILY.to_owned());
        for _ in 0..2 {
            events.reverse();

            let (busy, passed_over) = answer(days("2026-03-20", "2026-04-10"), event(&events.join(NEXT)));

            assert_eq!(starts(&busy), expected, "{events:?}");
            assert!(passed_over.len() == 1 && passed_over[0].contains("newer version"), "{passed_over:?}");
        }
    }
}

#[test]
fn a_changed_occurrence_is_removed_by_a_newer_exdate_only() {
    let moved = "UID:1\nSEQUENCE:1\nRECURRENCE-ID:20260324T080000Z\nDTSTART:20260324T150000Z\nDURATION:PT1H";
    for (sequence, expected) in [(1, "23T08 24T15 25T08 26T08 27T08"), (2, "23T08 25T08 26T08 27T08")] {
        let file = event(&format!("{moved}{NEXT}{DAILY}\nSEQUENCE:{sequence}\nEXDATE:20260324T080000Z"));

        assert_eq!(starts(&answer(days("2026-03-20", "2026-04-10"), file).0), expected);
    }
}

#[test]
fn the_rule_of_whole_days_selects_no_times() {
    let file =
        event("DTSTART;VALUE=DATE:20260323\nRRULE:FREQ=DAILY;BYHOUR=9;BYMINUTE=1,2;INTERVAL=2;COUNT=3");

    let (busy, _) = answer(days("2026-03-20", "2026-04-10"), file);

    assert_eq!(starts(&busy), "23T00 25T00 27T00");
}

#[test]
fn a_changed_occurrence_ends_with_a_newer_series_that_is_cancelled_or_ends_before_it() {
    let moved = "UID:1\nSEQUENCE:1\nRECURRENCE-ID:20260326T080000Z\nDTSTART:20260326T150000Z\nDURATION:PT1H";
    for (rest, expected) in [
        ("UNTIL=20260324T080000Z\nSEQUENCE:2", "23T08 24T08"),
        ("UNTIL=20260326T080000Z\nSEQUENCE:2", "23T08 24T08 25T08 26T15"),
        ("UNTIL=20260324T080000Z\nSEQUENCE:1", "23T08 24T08 26T15"),
        ("COUNT=5\nSEQUENCE:2\nSTATUS:CANCELLED", ""),
    ] {
        let series = format!("UID:1\nDTSTART:20260323T080000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY;{rest}");

        let (busy, _) = answer(days("2026-03-20", "2026-04-10"), event(&format!("{moved}{NEXT}{series}")));

        assert_eq!(starts(&busy), expected, "{rest}");
    }
}

#[test]
fn a_change_of_this_and_all_following_occurrences_lasts_until_the_next_such_change() {
    let from = |day| format!("UID:1\nDURATION:PT1H\nRECURRENCE-ID;RANGE=THISANDFUTURE:202603{day}T080000Z");
    let later = format!("{}\nDTSTART:20260324T140000Z", from(24));
    let single = "UID:1\nDURATION:PT1H\nRECURRENCE-ID:20260325T080000Z\nDTSTART:20260325T060000Z".to_owned();
    for (changes, first_day, expected) in [
        (vec![later.clone()], 20, "23T08 24T14 25T14 26T14 27T14"),
        (vec![later.clone(), single], 20, "23T08 24T14 25T06 26T14 27T14"),
        (vec![format!("{}\nSTATUS:CANCELLED", from(26)), later], 20, "23T08 24T14 25T14"),
        // Into the window, and into summer time.
        (vec![format!("{}\nDTSTART:20260328T080000Z", from(23))], 31, "31T07 01T07"),
    ] {
        let file = event(&format!("{}{NEXT}{DAILY}", changes.join(NEXT)));

        assert_eq!(
            starts(&read(&file, &format!("2026-03-{first_day}"), "2026-04-10")),
            expected,
            "{changes:?}"
        );
    }
}

#[test]
fn a_whole_day_is_replaced_by_its_midnight_in_another_zone_than_the_users() {
    let series = "UID:1\nDTSTART;VALUE=DATE:20260323\nRRULE:FREQ=WEEKLY;COUNT=2";
    let cancelled = "UID:1\nRECURRENCE-ID;TZID=Tokyo Standard Time:20260330T000000\nSTATUS:CANCELLED";

    assert_eq!(starts(&read(&event(&[series, cancelled].join(NEXT)), "2026-03-20", "2026-04-10")), "23T00");
}

const NEXT: &str = "\nEND:VEVENT\nBEGIN:VEVENT\n";

/// Returns day and hour of each begin.
fn starts(busy: &[String]) -> String {
    busy.iter().map(|busy| &busy[8..13]).collect::<Vec<_>>().join(" ")
}
