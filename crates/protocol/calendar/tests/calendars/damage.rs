//! Damaged files.

use calendar::{BadCalendar, BusyQuery};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed};

use crate::{answer, days, event};

const GOOD: &str = "BEGIN:VEVENT\nDTSTART:20260330T080000Z\nDURATION:PT1H\nEND:VEVENT\n";

#[test]
fn a_damaged_event_does_not_affect_the_others() {
    for (damaged, reason) in [
        (
            "BEGIN:VEVENT\nSUMMARY:x\nEND:VEVENT\n",
            "line 2: this event is passed over, because it has no DTSTART",
        ),
        (
            "BEGIN:VEVENT\nDTSTART:tomorrow\nEND:VEVENT\n",
            "line 2: this event is passed over, because its DTSTART \"tomorrow\" is invalid",
        ),
        (
            "BEGIN:VEVENT\nDTSTART:20260331\nDTEND:x\nEND:VEVENT\n",
            "line 2: this event is passed over, because its DTEND \"x\" is invalid",
        ),
        (
            "BEGIN:VEVENT\nDTSTART:20260331T080000Z\nDURATION:-PT1H\nEND:VEVENT\n",
            "line 2: this event is passed over, because its DURATION \"-PT1H\" is invalid",
        ),
        (
            "BEGIN:VEVENT\nDTSTART:20260331T080000Z\nDTEND:20260331T070000Z\nEND:VEVENT\n",
            "line 2: this event is passed over, because it ends before it begins",
        ),
        (
            "BEGIN:VEVENT\nDTSTART:20260331T080000Z\nDURATION:PT1H\n",
            "line 2: this VEVENT is passed over, because its END:VEVENT is missing",
        ),
        ("END:VEVENT\nEND:VALARM\nBEGIN:VALARM\nand then\n:::\n;\nBEGIN\n", ""),
        ("BEGIN:VTODO\nDTSTART:tomorrow\nEND:VTODO\n", ""),
    ] {
        let file = format!("BEGIN:VCALENDAR\n{damaged}{GOOD}END:VCALENDAR\n");

        let (busy, passed_over) = answer(days("2026-03-30", "2026-04-01"), file);

        assert_eq!(busy, ["2026-03-30T08:00/09:00"], "{damaged}");
        assert_eq!(passed_over.join("\n"), reason, "{damaged}");
    }
}

#[test]
fn an_event_with_a_damaged_rule_takes_place_once() {
    let file = event("DTSTART:20260330T080000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY;BYMOON=FULL");

    let (busy, passed_over) = answer(days("2026-03-30", "2026-04-01"), file);

    assert_eq!(busy, ["2026-03-30T08:00/09:00"]);
    let reason = "line 2: this event is not repeated, because in its RRULE \"BYMOON=FULL\" is not supported";
    assert_eq!(passed_over, [reason]);
}

#[test]
fn a_download_that_broke_off_keeps_its_whole_events() {
    let file = format!("BEGIN:VCALENDAR\n{GOOD}BEGIN:VEVENT\nDTSTART:20260331T080000Z\nDURATION:PT1H\nSUMM");

    let (busy, passed_over) = answer(days("2026-03-30", "2026-04-01"), file);

    assert_eq!(busy, ["2026-03-30T08:00/09:00"]);
    assert_eq!(passed_over, ["line 6: this VEVENT is passed over, because its END:VEVENT is missing"]);
}

#[test]
fn what_is_not_understood_is_named() {
    let time = "DTSTART:20260330T080000Z\nDURATION:PT1H";
    for (file, named) in [
        (format!("BEGIN:VCALENDAR\n{GOOD}"), "END:VCALENDAR is missing"),
        (format!("BEGIN:VEVENT\n{time}\nDTSTART:20260331\nEND:VEVENT"), "several DTSTART"),
        (event(&format!("{time}\nEXDATE:never")), "the EXDATE \"never\""),
        (event(&format!("{time}\nRDATE:20260331T080000Z/soon")), "the RDATE \"20260331T080000Z/soon\""),
        (event(&format!("{time}\nEXRULE:FREQ=OFTEN")), "in its EXRULE \"FREQ=OFTEN\""),
        (event(&format!("{time}\nUID:1\nRECURRENCE-ID;RANGE=THISANDPRIOR:20260330T070000Z")), "RANGE"),
        (
            format!("BEGIN:VCALENDAR\n{GOOD}BEGIN:VAVAILABILITY\nEND:VAVAILABILITY\nEND:VCALENDAR"),
            "working hours",
        ),
    ] {
        let (busy, passed_over) = answer(days("2026-03-30", "2026-04-01"), &file);

        assert_eq!(busy, ["2026-03-30T08:00/09:00"], "{file}");
        assert!(passed_over.len() == 1 && passed_over[0].contains(named), "{file}: {passed_over:?}");
    }
}

#[test]
fn a_file_that_is_no_calendar_is_refused() {
    for file in ["", "BEGIN:VCARD\nEND:VCARD\n", "<!DOCTYPE html><title>Log in</title>", "\u{FEFF}", "\0"] {
        assert_eq!(
            days("2026-03-30", "2026-04-01").read(file.as_bytes()).unwrap_err(),
            BadCalendar::NotCalendar,
            "{file}"
        );
    }
}

const LINES: &[&str] = &[
    "BEGIN:VCALENDAR",
    "BEGIN:VEVENT",
    "END:VEVENT",
    "BEGIN:VTIMEZONE",
    "END:VTIMEZONE",
    "BEGIN:STANDARD",
    "END:STANDARD",
    "BEGIN:VFREEBUSY",
    "END:VFREEBUSY",
    "TZID:X",
    "TZOFFSETFROM:+0100",
    "TZOFFSETTO:-235959",
    "UID:1",
    "SUMMARY:\u{e9}\\n",
    "DTSTART:20260330T080000Z",
    "DTSTART;TZID=X:20260329T023000",
    "DTSTART;VALUE=DATE:99000228",
    "DTSTART:00010101T000000",
    "DTEND:99001231T235959Z",
    "DURATION:P99999999999D",
    "DURATION:PT1S",
    "RDATE:00010101/99001231,20260330T080000/P1D",
    "EXDATE:20260330T080000Z,x",
    "RECURRENCE-ID:20260331T080000Z",
    "RECURRENCE-ID;RANGE=THISANDFUTURE:00010101T000000",
    "RECURRENCE-ID;RANGE=THISANDFUTURE;TZID=X:99001231T000000",
    "END:VEVENT\nBEGIN:VEVENT\nUID:1",
    "EXRULE:FREQ=SECONDLY;COUNT=1",
    "SEQUENCE:4294967295",
    "FREEBUSY:20260330T080000Z/PT1H,/,99001231/P9999W",
    "RRULE:FREQ=SECONDLY",
    "RRULE:FREQ=YEARLY;BYWEEKNO=-53,1;BYDAY=5SU;BYSETPOS=-366,366",
    "RRULE:FREQ=DAILY;COUNT=99999999",
    "RRULE:FREQ=MONTHLY;INTERVAL=9223372036854775807;BYHOUR=0,23;BYSETPOS=1",
    "RRULE:FREQ=WEEKLY;UNTIL=00010101T000000Z",
];

proptest! {
    #![proptest_config(Config { cases: test_inputs::cases(200, 1_000), rng_seed: RngSeed::Fixed(5545), failure_persistence: None, ..Config::default() })]

    #[test]
    fn no_input_is_a_panic(
        lines in vec(select(LINES), 0..25),
        damage in vec((any::<Index>(), any::<u8>()), 0..4),
        from in select(&[0, 1_774_000_000_000, u64::MAX - 1][..]),
        length in select(&[0, 1, 90_000_000, u64::MAX][..]),
    ) {
        let mut file = format!("BEGIN:VCALENDAR\nBEGIN:VEVENT\n{}\nEND:VEVENT", lines.join("\n")).into_bytes();
        for (place, byte) in damage {
            let place = place.index(file.len());
            file[place] = byte;
        }

        let from = presence::time::Timestamp(from);
        let until = presence::time::Timestamp(from.0.saturating_add(length));
        let query = BusyQuery { from, until, max_periods: 50, ..days("2026-03-30", "2026-04-01") };
        let Ok(times) = query.read(&file) else { return Ok(()) };
        let (found, passed_over) = (times.busy, times.passed_over);

        prop_assert!(passed_over.len() <= 10 && found.len() <= 50);
        prop_assert!(found.iter().all(|busy| busy.from < busy.until && busy.from < until && busy.until > from));
        prop_assert!(found.windows(2).all(|pair| pair[0].until <= pair[1].from));
    }

    #[test]
    fn bytes_without_a_form_are_no_panic(bytes in vec(any::<u8>(), 0..200)) {
        let query = days("2026-03-30", "2026-04-01");
        let _ = query.read(&[b"BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART", bytes.as_slice()].concat());
        for begin in [&b""[..], b"\x1f\x8b\x08", b"PK\x03\x04"] {
            prop_assert!(query.read(&[begin, &bytes].concat()).is_err());
        }
    }
}
