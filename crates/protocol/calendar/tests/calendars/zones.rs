//! Time zones and changes to and from summer time.

use calendar::BusyQuery;

use crate::{answer, days, event, read};

#[test]
fn a_zone_is_found_by_all_names_that_programs_write() {
    for (name, start) in [
        ("Europe/Berlin", "08:00"),
        ("europe/berlin", "08:00"),
        ("W. Europe Standard Time", "08:00"),
        ("\"W. Europe Standard Time\"", "08:00"),
        ("Eastern Standard Time", "14:00"),
        ("India Standard Time", "03:30"),
        ("US/Eastern", "14:00"),
        ("Asia/Calcutta", "03:30"),
        ("/mozilla.org/20070129_1/Europe/Berlin", "08:00"),
        ("/freeassociation.sourceforge.net/Tzfile/America/Argentina/Buenos_Aires", "12:00"),
        ("\"tzone://Microsoft/Utc\"", "09:00"),
        ("UTC", "09:00"),
        ("Etc/GMT+2", "11:00"),
    ] {
        let file = event(&format!("DTSTART;TZID={name}:20260115T090000\nDURATION:PT1H"));

        let busy = read(&file, "2026-01-15", "2026-01-15");

        assert_eq!(busy[0][11..16], *start, "{name}");
    }
}

/// A zone that no database has, half an hour west of UTC, in summer an hour east of that.
const OWN_ZONE: &str = "BEGIN:VTIMEZONE
TZID:Island
BEGIN:STANDARD
DTSTART:00010101T000000
TZOFFSETFROM:+0030
TZOFFSETTO:-0030
RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU
END:STANDARD
BEGIN:DAYLIGHT
DTSTART:20000402T020000
TZOFFSETFROM:-0030
TZOFFSETTO:+0030
RRULE:FREQ=YEARLY;BYMONTH=4;BYDAY=1SU
END:DAYLIGHT
END:VTIMEZONE
";

#[test]
fn a_zone_is_read_from_its_definition() {
    for (start, expected) in [
        ("20260115T090000", "2026-01-15T09:30/10:30"),
        ("20260405T015900", "2026-04-05T02:29/03:29"),
        ("20260405T021000", "2026-04-05T02:40/03:40"),
        ("20260405T030000", "2026-04-05T02:30/03:30"),
        ("20260715T090000", "2026-07-15T08:30/09:30"),
        ("20261024T233000", "2026-10-24T23:00/2026-10-25T00:00"),
        ("20261025T003000", "2026-10-25T01:00/02:00"),
    ] {
        let file = event(&format!("DTSTART;TZID=Island:{start}\nDURATION:PT1H"));
        let file = file.replacen("BEGIN:VEVENT", &format!("{OWN_ZONE}BEGIN:VEVENT"), 1);

        assert_eq!(read(&file, "2026-01-01", "2026-12-31"), [expected], "{start}");
    }
}

#[test]
fn a_second_definition_is_reported_if_it_differs() {
    for (second, reports) in [(OWN_ZONE.to_owned(), 0), (OWN_ZONE.replace("BYMONTH=4", "BYMONTH=5"), 1)] {
        let file = event("DTSTART;TZID=Island:20260415T090000\nDURATION:PT1H");
        let file = file.replacen("BEGIN:VEVENT", &format!("{OWN_ZONE}{second}BEGIN:VEVENT"), 1);

        let (busy, passed_over) = answer(days("2026-04-15", "2026-04-15"), file);

        assert_eq!((&*busy[0], passed_over.len()), ("2026-04-15T08:30/09:30", reports));
    }
}

#[test]
fn a_repeated_event_keeps_its_local_time_when_the_clocks_change() {
    for (start, expected) in [
        ("20260328T090000", "28T08:00 29T07:00 30T07:00"),
        // This time does not exist on 29 March, and is read as an hour later.
        ("20260328T023000", "28T01:30 29T01:30 30T00:30"),
        // This one exists twice on 25 October; the first is meant.
        ("20261024T023000", "24T00:30 25T00:30 26T01:30"),
    ] {
        let event =
            event(&format!("DTSTART;TZID=Europe/Berlin:{start}\nDURATION:PT15M\nRRULE:FREQ=DAILY;COUNT=3"));

        let busy = read(&event, "2026-01-01", "2026-12-31");

        let starts: Vec<_> = busy.iter().map(|busy| &busy[8..16]).collect();
        assert_eq!(starts.join(" "), expected, "{start}");
    }
}

#[test]
fn a_day_with_a_change_is_shorter_than_24_hours() {
    for (length, end) in [
        ("DURATION:PT24H", "2026-03-29T11:00"),
        ("DURATION:P1D", "2026-03-29T10:00"),
        ("DTEND;TZID=Europe/Berlin:20260329T120000", "2026-03-29T10:00"),
    ] {
        let event = event(&format!("DTSTART;TZID=Europe/Berlin:20260328T120000\n{length}"));

        assert_eq!(read(&event, "2026-03-28", "2026-03-30"), [format!("2026-03-28T11:00/{end}")], "{length}");
    }
}

#[test]
fn a_time_without_a_zone_is_in_that_of_the_calendar() {
    let own = "DTSTART:20260715T090000\nDURATION:PT1H";
    let other = "DTSTART;TZID=Asia/Tokyo:20260716T090000\nDURATION:PT1H";
    for (calendar, events, expected) in [
        ("", own.to_owned(), "09:00"),
        ("X-WR-TIMEZONE:Europe/Berlin\n", own.to_owned(), "07:00"),
        ("X-WR-TIMEZONE:Europe/Berlin\n", format!("{own}\nEND:VEVENT\nBEGIN:VEVENT\n{other}"), "07:00"),
        ("", format!("{own}\nEND:VEVENT\nBEGIN:VEVENT\n{other}"), "00:00"),
    ] {
        let file = event(&events).replacen("BEGIN:VEVENT", &format!("{calendar}BEGIN:VEVENT"), 1);

        assert_eq!(read(&file, "2026-07-15", "2026-07-15")[0][11..16], *expected, "{calendar}{events}");
    }
}

#[test]
fn an_unknown_zone_is_reported_once() {
    let events = "DTSTART;TZID=Atlantis:20260115T090000\nDURATION:PT1H\nRRULE:FREQ=DAILY\nEXDATE;TZID=Atlantis:20260116T090000";
    let (busy, passed_over) = answer(days("2026-01-15", "2026-01-16"), event(events));

    assert_eq!(passed_over.len(), 1);
    assert!(passed_over[0].contains("\"Atlantis\""), "{passed_over:?}");
    assert_eq!(busy, ["2026-01-15T09:00/10:00"]);
}

#[test]
fn the_zone_of_the_user_outweighs_a_guess_but_not_the_zone_that_the_file_declares() {
    let events = "DTSTART:20260715T090000\nDURATION:PT1H\nEND:VEVENT\nBEGIN:VEVENT\nDTSTART;TZID=Asia/Tokyo:20260720T090000";
    for (declared, time_zone, start, guessed, passed_over) in [
        ("", "", "00:00", Some("Asia/Tokyo"), 0),
        ("", "Europe/Berlin", "07:00", None, 0),
        ("", "Berlin", "00:00", Some("Asia/Tokyo"), 1),
        ("Europe/London", "Europe/Berlin", "08:00", None, 1),
        ("Atlantis", "Europe/Berlin", "07:00", None, 1),
    ] {
        let file =
            event(events).replacen("BEGIN:VEVENT", &format!("X-WR-TIMEZONE:{declared}\nBEGIN:VEVENT"), 1);

        let times =
            BusyQuery { time_zone, ..days("2026-07-15", "2026-07-15") }.read(file.as_bytes()).unwrap();

        let seen = (&crate::written(&times.busy[0])[11..16], times.guessed.time_zone.as_deref());
        assert_eq!(
            (seen, times.passed_over.len()),
            ((start, guessed), passed_over),
            "{declared} {time_zone}"
        );
    }
}

#[test]
fn the_last_change_of_a_definition_counts_however_long_ago_it_was() {
    let zone = "BEGIN:VTIMEZONE\nTZID:Japan time\n\
        BEGIN:STANDARD\nDTSTART:19480912T010000\nTZOFFSETFROM:+1000\nTZOFFSETTO:+0900\n\
        RRULE:FREQ=YEARLY;BYMONTH=9;BYDAY=2SU;UNTIL=19510908T150000Z\nEND:STANDARD\n\
        BEGIN:DAYLIGHT\nDTSTART:19500507T000000\nTZOFFSETFROM:+0900\nTZOFFSETTO:+1000\n\
        RRULE:FREQ=YEARLY;BYMONTH=5;BYDAY=1SU;UNTIL=19510505T150000Z\nEND:DAYLIGHT\nEND:VTIMEZONE\n";
    let file = event("DTSTART;TZID=Japan time:20260115T100000\nDURATION:PT1H");

    let busy =
        read(&file.replace("END:VCALENDAR", &format!("{zone}END:VCALENDAR")), "2026-01-15", "2026-01-15");

    assert_eq!(busy, ["2026-01-15T01:00/02:00"]);
}

#[test]
fn a_zone_that_outlook_names_by_its_cities_needs_no_definition() {
    for (name, hour) in
        [("(UTC+01:00) Amsterdam, Berlin", "T10:00"), ("(GMT+09:00) Osaka, Sapporo, Tokyo", "T03:00")]
    {
        let file = crate::event(&format!("DTSTART;TZID=\"{name}\":20260701T120000\nDURATION:PT1H"));

        let busy = crate::read(&file, "2026-07-01", "2026-07-02");

        assert!(busy[0].contains(hour), "{name}: {busy:?}");
    }
}

#[test]
fn a_guessed_zone_that_may_have_ended_a_series_is_shown() {
    let file = crate::event("DTSTART;VALUE=DATE:20261206\nRRULE:FREQ=WEEKLY;UNTIL=20261226T230000Z");
    let read = |day| days(day, day).read(file.as_bytes()).unwrap();

    assert_eq!(["2026-12-27", "2027-01-03"].map(|day| read(day).guessed.time_zone.is_some()), [true, false]);
}
