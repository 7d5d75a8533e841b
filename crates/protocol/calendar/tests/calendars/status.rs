//! Which events keep their user busy.

use calendar::BusyQuery;

use crate::{answer, days, event, read};

const TIME: &str = "UID:1\nDTSTART:20260330T080000Z\nDTEND:20260330T090000Z\n";

#[test]
fn the_properties_of_an_event_decide_whether_its_owner_is_busy() {
    for (properties, expected) in [
        ("", "2026-03-30T08:00/09:00"),
        ("SUMMARY:Review", "2026-03-30T08:00/09:00 Review"),
        ("SUMMARY:Review\nCLASS:PRIVATE", "2026-03-30T08:00/09:00"),
        ("SUMMARY:Review\nCLASS:CONFIDENTIAL", "2026-03-30T08:00/09:00"),
        ("SUMMARY:Review\nCLASS:Public", "2026-03-30T08:00/09:00 Review"),
        ("TRANSP:OPAQUE\nSTATUS:TENTATIVE", "2026-03-30T08:00/09:00"),
        ("TRANSP:TRANSPARENT", ""),
        ("transp:transparent", ""),
        ("STATUS:CANCELLED", ""),
        ("X-MICROSOFT-CDO-BUSYSTATUS:FREE", ""),
        ("X-MICROSOFT-CDO-BUSYSTATUS:TENTATIVE", "2026-03-30T08:00/09:00"),
        ("X-MICROSOFT-CDO-BUSYSTATUS:BUSY", "2026-03-30T08:00/09:00"),
        ("X-MICROSOFT-CDO-BUSYSTATUS:OOF", "2026-03-30T08:00/09:00 away"),
        ("X-MICROSOFT-CDO-BUSYSTATUS:WORKINGELSEWHERE", ""),
        ("X-MICROSOFT-CDO-INTENDEDSTATUS:OOF", "2026-03-30T08:00/09:00 away"),
        ("X-MICROSOFT-CDO-INTENDEDSTATUS:BUSY\nX-MICROSOFT-CDO-BUSYSTATUS:FREE", ""),
        ("X-MICROSOFT-CDO-BUSYSTATUS:OOF\nSTATUS:CANCELLED", ""),
    ] {
        let busy = read(&event(&format!("{TIME}{properties}")), "2026-03-30", "2026-03-31");

        assert_eq!(busy.join(" "), expected, "{properties}");
    }
}

#[test]
fn a_message_that_cancels_meetings_has_a_note() {
    let file = format!("BEGIN:VCALENDAR\nMETHOD:CANCEL\nBEGIN:VEVENT\n{TIME}END:VEVENT\nEND:VCALENDAR");

    let (_, passed_over) = crate::answer(crate::days("2026-03-30", "2026-03-31"), file);

    assert!(passed_over.concat().contains("METHOD:CANCEL"), "{passed_over:?}");
}

#[test]
fn a_moved_occurrence_of_a_private_series_has_no_title() {
    let moved =
        "UID:1\nRECURRENCE-ID:20260330T080000Z\nDTSTART:20260330T100000Z\nDURATION:PT1H\nSUMMARY:Doctor";
    let file = event(&format!("{moved}\nEND:VEVENT\nBEGIN:VEVENT\n{TIME}RRULE:FREQ=WEEKLY\nCLASS:PRIVATE"));

    assert_eq!(read(&file, "2026-03-30", "2026-03-31"), ["2026-03-30T10:00/11:00"]);
}

#[test]
fn an_event_takes_the_time_until_its_end_or_for_its_duration() {
    for (properties, expected) in [
        ("DTSTART:20260330T080000Z\nDURATION:PT45M", "2026-03-30T08:00/08:45"),
        ("DTSTART:20260330T230000Z\nDTEND:20260331T010000Z", "2026-03-30T23:00/2026-03-31T01:00"),
        ("DTSTART:20260330T080000Z\nDTEND:20260330T080000Z", ""),
        ("DTSTART:20260330T080000Z", ""),
        ("DTSTART;VALUE=DATE:20260330", "2026-03-30T00:00/2026-03-31T00:00"),
        ("DTSTART:20260330\nDTEND:20260330", "2026-03-30T00:00/2026-03-31T00:00"),
        ("DTSTART;VALUE=DATE:20260330\nDURATION:P2D", "2026-03-30T00:00/2026-04-01T00:00"),
        ("DTSTART;VALUE=DATE:20260101\nDTEND;VALUE=DATE:20270101", "2026-01-01T00:00/2027-01-01T00:00"),
        (
            "DTSTART;TZID=Asia/Tokyo:20260330T170000\nDTEND;TZID=Europe/Berlin:20260330T200000",
            "2026-03-30T08:00/18:00",
        ),
    ] {
        assert_eq!(read(&event(properties), "2026-03-30", "2026-03-30").join(" "), expected, "{properties}");
    }
}

#[test]
fn a_meeting_that_the_owner_declined_is_left_out() {
    let meeting = |guest: &str, hour: u8| {
        format!(
            "BEGIN:VEVENT\nUID:{guest}\nDTSTART:20260330T{hour:02}0000Z\nDURATION:PT30M\nORGANIZER:mailto:{guest}@example.com\n\
             ATTENDEE;PARTSTAT=DECLINED;CN=\"Lee, Ann: B\":MAILTO:Ann@example.com\nEND:VEVENT\n"
        )
    };
    let file = format!("BEGIN:VCALENDAR\n{}{}END:VCALENDAR", meeting("bob", 8), meeting("eve", 9));

    for (owner, account, meetings, guessed) in [
        // Ann takes part in both, so it is her calendar.
        ("", "201@lab.test", 0, Some("ann@example.com")),
        ("", "bob@example.com", 2, None),
        ("", "ann@example.com", 0, None),
        ("bob@example.com", "ann@example.com", 2, None),
        ("Ann Lee <ann@example.COM>,ann@example.org", "bob@example.com", 0, None),
    ] {
        let (owner, account) =
            (owner.split_terminator(',').map(Into::into).collect::<Vec<_>>(), [account.into()]);
        let query = BusyQuery { owner: &owner, account: &account, ..days("2026-03-30", "2026-03-30") };

        let times = query.read(file.as_bytes()).unwrap();

        assert_eq!((times.busy.len(), times.guessed.owner.as_deref()), (meetings, guessed), "{query:?}");
        assert_eq!(times.passed_over, [""; 0]);
    }
    let misspelt = BusyQuery { owner: &["anne@example.com".into()], ..days("2026-03-30", "2026-03-30") };
    assert!(answer(misspelt, file).1[0].contains("no meeting has an address of `owner`"));
}

#[test]
fn published_busy_times_are_read() {
    let file = "BEGIN:VCALENDAR\r\nBEGIN:VFREEBUSY\r\nDTSTART:20260330T000000Z\r\nDTEND:20260401T000000Z\r\n\
        FREEBUSY:20260330T080000Z/PT1H,20260330T120000Z/20260330T130000Z\r\n\
        FREEBUSY;FBTYPE=BUSY-UNAVAILABLE:20260331T080000Z/P1D\r\n\
        FREEBUSY;FBTYPE=BUSY-TENTATIVE:20260330T130000Z/PT30M\r\n\
        FREEBUSY;FBTYPE=FREE:20260330T140000Z/PT1H\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n";

    let expected =
        ["2026-03-30T08:00/09:00", "2026-03-30T12:00/13:30", "2026-03-31T08:00/2026-04-01T08:00 away"];
    assert_eq!(read(file, "2026-03-30", "2026-03-31"), expected);
}

#[test]
fn overlapping_times_are_joined() {
    for (times, expected) in [
        ("08:00-09:00 A, 09:00-10:00 A", "08:00/10:00 A"),
        ("08:00-09:00 A, 09:00-10:00 B", "08:00/09:00 A, 09:00/10:00 B"),
        ("08:00-11:00 A, 09:00-10:00 B", "08:00/11:00 A"),
        ("09:00-11:00 B, 08:00-10:00 A", "08:00/10:00 A, 10:00/11:00 B"),
        (
            "08:00-12:00 A, 09:00-10:00 away, 11:00-11:30 away",
            "08:00/09:00 A, 09:00/10:00 away, 10:00/11:00 A, 11:00/11:30 away, 11:30/12:00 A",
        ),
        ("08:00-12:00 away, 09:00-10:00 A, 11:00-13:00 B", "08:00/12:00 away, 12:00/13:00 B"),
        ("08:00-09:00 away, 08:00-09:00 A", "08:00/09:00 away"),
        ("08:00-09:00 away, 08:30-10:00 away", "08:00/10:00 away"),
    ] {
        let events = times.split(", ").map(|time| {
            let (time, name) = time.split_once(' ').unwrap();
            let (from, until) = time.split_once('-').unwrap();
            let name = if name == "away" {
                "X-MICROSOFT-CDO-BUSYSTATUS:OOF".into()
            } else {
                format!("SUMMARY:{name}")
            };
            format!("BEGIN:VEVENT\nDTSTART:20260330T{from}Z\nDTEND:20260330T{until}Z\n{name}\nEND:VEVENT\n")
        });
        let file = format!("BEGIN:VCALENDAR\n{}END:VCALENDAR", events.collect::<String>());

        let busy = read(&file, "2026-03-30", "2026-03-30").join(", ").replace("2026-03-30T", "");

        assert_eq!(busy, expected, "{times}");
    }
}
