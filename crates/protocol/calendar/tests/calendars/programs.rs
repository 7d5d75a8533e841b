//! Calendars in the form in which widespread programs export them.

use crate::read;

/// The private address of a calendar in its settings: no owner but its name, UTC for single events, a zone for repeated ones.
const GOOGLE: &str = "BEGIN:VCALENDAR\r
PRODID:-//Google Inc//Google Calendar 70.9054//EN\r
VERSION:2.0\r
CALSCALE:GREGORIAN\r
METHOD:PUBLISH\r
X-WR-CALNAME:mira@example.com\r
X-WR-TIMEZONE:Europe/Berlin\r
BEGIN:VTIMEZONE\r
TZID:Europe/Berlin\r
X-LIC-LOCATION:Europe/Berlin\r
BEGIN:DAYLIGHT\r
TZOFFSETFROM:+0100\r
TZOFFSETTO:+0200\r
TZNAME:CEST\r
DTSTART:19700329T020000\r
RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU\r
END:DAYLIGHT\r
BEGIN:STANDARD\r
TZOFFSETFROM:+0200\r
TZOFFSETTO:+0100\r
TZNAME:CET\r
DTSTART:19701025T030000\r
RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU\r
END:STANDARD\r
END:VTIMEZONE\r
BEGIN:VEVENT\r
DTSTART;TZID=Europe/Berlin:20260105T093000\r
DTEND;TZID=Europe/Berlin:20260105T094500\r
RRULE:FREQ=WEEKLY;WKST=MO;UNTIL=20260630T215959Z;BYDAY=FR,MO\r
EXDATE;TZID=Europe/Berlin:20260327T093000\r
DTSTAMP:20260320T120000Z\r
ORGANIZER;CN=Jon Example:mailto:jon@example.com\r
UID:4lq0f7o1cabc@google.com\r
ATTENDEE;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT=ACCEPTED;CN=mira@ex\r
 ample.com;X-NUM-GUESTS=0:mailto:mira@example.com\r
CREATED:20251201T090000Z\r
LAST-MODIFIED:20260301T090000Z\r
SEQUENCE:1\r
STATUS:CONFIRMED\r
SUMMARY:Stand-up\\, team blue\r
TRANSP:OPAQUE\r
BEGIN:VALARM\r
ACTION:DISPLAY\r
DESCRIPTION:This is an event reminder\r
TRIGGER:-P0DT0H10M0S\r
END:VALARM\r
END:VEVENT\r
BEGIN:VEVENT\r
DTSTART;TZID=Europe/Berlin:20260330T140000\r
DTEND;TZID=Europe/Berlin:20260330T141500\r
DTSTAMP:20260320T120000Z\r
UID:4lq0f7o1cabc@google.com\r
RECURRENCE-ID;TZID=Europe/Berlin:20260330T093000\r
SEQUENCE:2\r
STATUS:CONFIRMED\r
SUMMARY:Stand-up (moved)\r
TRANSP:OPAQUE\r
END:VEVENT\r
BEGIN:VEVENT\r
DTSTART:20260330T150000Z\r
DTEND:20260330T160000Z\r
UID:1c5qd2k@google.com\r
ATTENDEE;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT=DECLINED;CN=Mira;X-\r
 NUM-GUESTS=0:mailto:Mira@example.com\r
ATTENDEE;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT=ACCEPTED:mailto:jon@example.com\r
STATUS:CONFIRMED\r
SUMMARY:Declined by Mira\r
TRANSP:OPAQUE\r
END:VEVENT\r
BEGIN:VEVENT\r
DTSTART:20260331T070000Z\r
DTEND:20260331T080000Z\r
UID:7u1ab@google.com\r
ATTENDEE;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT=DECLINED:mailto:jon@example.com\r
STATUS:CONFIRMED\r
SUMMARY:Declined by Jon\r
TRANSP:OPAQUE\r
END:VEVENT\r
BEGIN:VEVENT\r
DTSTART;VALUE=DATE:20260331\r
DTEND;VALUE=DATE:20260401\r
UID:9zz@google.com\r
CLASS:PUBLIC\r
STATUS:CONFIRMED\r
SUMMARY:Birthday\r
TRANSP:TRANSPARENT\r
END:VEVENT\r
END:VCALENDAR\r
";

/// A published calendar: Windows names of zones, whose definitions begin in 1601, and the status of Outlook.
const EXCHANGE: &str = "BEGIN:VCALENDAR\r
METHOD:PUBLISH\r
PRODID:Microsoft Exchange Server 2010\r
VERSION:2.0\r
X-WR-CALNAME:Kalender\r
BEGIN:VTIMEZONE\r
TZID:W. Europe Standard Time\r
BEGIN:STANDARD\r
DTSTART:16010101T030000\r
TZOFFSETFROM:+0200\r
TZOFFSETTO:+0100\r
RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10\r
END:STANDARD\r
BEGIN:DAYLIGHT\r
DTSTART:16010101T020000\r
TZOFFSETFROM:+0100\r
TZOFFSETTO:+0200\r
RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3\r
END:DAYLIGHT\r
END:VTIMEZONE\r
BEGIN:VEVENT\r
RRULE:FREQ=MONTHLY;UNTIL=20261231T130000Z;INTERVAL=1;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1;WKST=MO\r
UID:040000008200E00074C5B7101A82E00800000000A1\r
SUMMARY:Monatsabschluss\r
DTSTART;TZID=W. Europe Standard Time:20260130T140000\r
DTEND;TZID=W. Europe Standard Time:20260130T150000\r
CLASS:PUBLIC\r
PRIORITY:5\r
DTSTAMP:20260320T120000Z\r
TRANSP:OPAQUE\r
STATUS:CONFIRMED\r
SEQUENCE:0\r
X-MICROSOFT-CDO-APPT-SEQUENCE:0\r
X-MICROSOFT-CDO-BUSYSTATUS:BUSY\r
X-MICROSOFT-CDO-INTENDEDSTATUS:BUSY\r
X-MICROSOFT-CDO-ALLDAYEVENT:FALSE\r
X-MICROSOFT-CDO-INSTTYPE:1\r
X-MICROSOFT-DISALLOW-COUNTER:FALSE\r
END:VEVENT\r
BEGIN:VEVENT\r
UID:040000008200E00074C5B7101A82E00800000000A2\r
SUMMARY:Zahnarzt\r
DTSTART;TZID=W. Europe Standard Time:20260330T100000\r
DTEND;TZID=W. Europe Standard Time:20260330T110000\r
CLASS:PRIVATE\r
TRANSP:OPAQUE\r
X-MICROSOFT-CDO-BUSYSTATUS:TENTATIVE\r
END:VEVENT\r
BEGIN:VEVENT\r
UID:040000008200E00074C5B7101A82E00800000000A3\r
SUMMARY:Urlaub\r
DTSTART;VALUE=DATE:20260401\r
DTEND;VALUE=DATE:20260403\r
CLASS:PUBLIC\r
TRANSP:OPAQUE\r
X-MICROSOFT-CDO-BUSYSTATUS:OOF\r
X-MICROSOFT-CDO-ALLDAYEVENT:TRUE\r
END:VEVENT\r
BEGIN:VEVENT\r
UID:040000008200E00074C5B7101A82E00800000000A4\r
SUMMARY:Homeoffice\r
DTSTART;VALUE=DATE:20260330\r
DTEND;VALUE=DATE:20260331\r
X-MICROSOFT-CDO-BUSYSTATUS:WORKINGELSEWHERE\r
END:VEVENT\r
END:VCALENDAR\r
";

/// Each event was an object of its own, so the zone may stand behind the events. Absences have a property of Nextcloud.
const NEXTCLOUD: &str = "BEGIN:VCALENDAR\r
VERSION:2.0\r
CALSCALE:GREGORIAN\r
PRODID:-//SabreDAV//SabreDAV//EN\r
X-WR-CALNAME:Personal\r
X-APPLE-CALENDAR-COLOR:#0082c9\r
REFRESH-INTERVAL;VALUE=DURATION:PT4H\r
X-PUBLISHED-TTL:PT4H\r
BEGIN:VEVENT\r
CREATED:20260301T161248Z\r
DTSTAMP:20260301T161340Z\r
LAST-MODIFIED:20260301T161340Z\r
SEQUENCE:2\r
UID:0f2c3f7a-6a6e-4d58-b0f5-2f1f5ab7d001\r
DTSTART;TZID=Europe/Paris:20260330T220000\r
DTEND;TZID=Europe/Paris:20260331T020000\r
STATUS:CONFIRMED\r
SUMMARY:Déploiement\r
RRULE:FREQ=DAILY;COUNT=2\r
END:VEVENT\r
BEGIN:VEVENT\r
UID:0f2c3f7a-6a6e-4d58-b0f5-2f1f5ab7d002\r
SUMMARY:Absent\r
DTSTART;TZID=Europe/Paris:20260402T000000\r
DTEND;TZID=Europe/Paris:20260403T000000\r
STATUS:CONFIRMED\r
X-NEXTCLOUD-OUT-OF-OFFICE:7\r
END:VEVENT\r
BEGIN:VEVENT\r
UID:0f2c3f7a-6a6e-4d58-b0f5-2f1f5ab7d003\r
DTSTART;VALUE=DATE:20260404\r
DTEND;VALUE=DATE:20260405\r
SUMMARY:Salon\r
END:VEVENT\r
BEGIN:VTIMEZONE\r
TZID:Europe/Paris\r
BEGIN:DAYLIGHT\r
TZOFFSETFROM:+0100\r
TZOFFSETTO:+0200\r
TZNAME:CEST\r
DTSTART:19700329T020000\r
RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU\r
END:DAYLIGHT\r
END:VTIMEZONE\r
END:VCALENDAR\r
";

#[test]
fn google_exports_are_read() {
    let busy = read(GOOGLE, "2026-03-23", "2026-04-03");

    // Summer time begins on 29 March.
    let expected = [
        "2026-03-23T08:30/08:45 Stand-up, team blue",
        "2026-03-30T12:00/12:15 Stand-up (moved)",
        "2026-03-31T07:00/08:00 Declined by Jon",
        "2026-04-03T07:30/07:45 Stand-up, team blue",
    ];
    assert_eq!(busy, expected);
}

#[test]
fn exchange_calendars_are_read() {
    let busy = read(EXCHANGE, "2026-03-30", "2026-04-30");

    // Whole days are in the zone that most events name.
    let expected = [
        "2026-03-30T08:00/09:00",
        "2026-03-31T12:00/13:00 Monatsabschluss",
        "2026-03-31T22:00/2026-04-02T22:00 away Urlaub",
        "2026-04-30T12:00/13:00 Monatsabschluss",
    ];
    assert_eq!(busy, expected);
}

#[test]
fn nextcloud_exports_are_read() {
    let busy = read(NEXTCLOUD, "2026-03-30", "2026-04-30");

    let expected = [
        "2026-03-30T20:00/2026-03-31T00:00 Déploiement",
        "2026-03-31T20:00/2026-04-01T00:00 Déploiement",
        "2026-04-01T22:00/2026-04-02T22:00 away Absent",
        "2026-04-03T22:00/2026-04-04T22:00 Salon",
    ];
    assert_eq!(busy, expected);
}

#[test]
fn the_form_of_a_file_does_not_matter() {
    let utf_16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> { GOOGLE.encode_utf16().flat_map(bytes).collect() };
    let expected = read(GOOGLE, "2026-01-01", "2026-12-31");
    assert!(expected.len() > 40);

    for (form, file) in [
        ("line feeds", GOOGLE.replace('\r', "").into_bytes()),
        ("carriage returns", GOOGLE.replace('\n', "").into_bytes()),
        ("unfolded", GOOGLE.replace("\r\n ", "").into_bytes()),
        ("folded with tabs", GOOGLE.replace("\r\n ", "\r\n\t").into_bytes()),
        ("folded everywhere", refolded(GOOGLE)),
        ("converted twice", GOOGLE.replace('\n', "\r\n").into_bytes()),
        ("empty lines", GOOGLE.replace('\n', "\n\r\n").into_bytes()),
        ("byte-order mark", format!("\u{FEFF}{GOOGLE}").into_bytes()),
        ("UTF-16LE", utf_16(u16::to_le_bytes)),
        ("UTF-16BE", utf_16(u16::to_be_bytes)),
        ("UTF-16 with a mark", [b"\xFF\xFE".as_slice(), &utf_16(u16::to_le_bytes)].concat()),
        ("lower case", GOOGLE.replace("BEGIN:", "begin:").replace("DTSTART", "dtstart").into_bytes()),
    ] {
        assert_eq!(read(&file, "2026-01-01", "2026-12-31"), expected, "{form}");
    }
}

/// Folds all lines after three bytes.
fn refolded(file: &str) -> Vec<u8> {
    let lines = file.replace("\r\n ", "");
    let lines = lines.lines().map(|line| line.as_bytes().chunks(3).collect::<Vec<_>>().join(&b"\r\n "[..]));
    lines.collect::<Vec<_>>().join(&b"\r\n"[..])
}

#[test]
fn letters_are_read_if_a_fold_splits_them_or_the_file_is_in_windows_1252() {
    let split = refolded(NEXTCLOUD);
    let western: Vec<u8> = NEXTCLOUD.chars().map(|letter| letter as u8).collect();

    for file in [split, western] {
        let first = read(&file, "2026-03-30", "2026-03-30");
        assert_eq!(first, ["2026-03-30T20:00/2026-03-31T00:00 Déploiement"]);
    }
}
