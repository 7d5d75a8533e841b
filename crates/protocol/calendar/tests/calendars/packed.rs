//! Compressed files, and the limit of their size.

use std::assert_matches;
use std::io::{Cursor, Write};

use calendar::{BadCalendar, BusyQuery};
use flate2::Compression;
use flate2::write::GzEncoder;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::{answer, days, event, read};

#[test]
fn a_compressed_calendar_is_read_up_to_the_limit_of_its_text() {
    // Longer than a part of the reader.
    let text = meeting(8).replace("BEGIN:VEVENT", &format!("{}BEGIN:VEVENT", "X-FILL:x\r\n".repeat(9_000)));
    let archive = zip(&[("__MACOSX/._a.ics", "x"), ("Takeout/a.ICS", &text), ("index.html", "x")]);

    for file in [text.clone().into_bytes(), gzip(&text), archive] {
        let within =
            |max_bytes| BusyQuery { max_bytes, ..days("2026-03-30", "2026-03-30") }.read(&file).err();

        assert_eq!(read(&file, "2026-03-30", "2026-03-30"), ["2026-03-30T08:00/09:00"]);
        assert_eq!(within(text.len()), None);
        assert_eq!(within(text.len() - 1), Some(BadCalendar::TooLarge(text.len() - 1)));
    }
    assert!(BadCalendar::TooLarge(64 << 20).to_string().contains("64 MiB"));
}

#[test]
fn a_compressed_calendar_that_broke_off_is_refused() {
    for file in [gzip(&meeting(8)), zip(&[("a.ics", &meeting(8))])] {
        let refusal = days("2026-03-30", "2026-03-30").read(&file[..file.len() / 2]);

        assert_matches!(refusal, Err(BadCalendar::Compressed(_)));
    }
}

#[test]
fn of_an_archive_the_calendar_of_the_owner_counts_or_else_all() {
    let file = zip(&[("Ann_ann@example.com.ics", &meeting(8)), ("joann@example.com.ics", &meeting(10))]);
    for (account, meetings, named) in [("ann@example.com", 1, "joann@"), ("201@lab.test", 2, "2 calendars")] {
        let query = BusyQuery { account: &[account.into()], ..days("2026-03-30", "2026-03-30") };

        let (busy, passed_over) = answer(query, &file);

        assert!(busy.len() == meetings && passed_over[0].contains(named), "{busy:?} {passed_over:?}");
    }
}

fn meeting(hour: u8) -> String {
    event(&format!("DTSTART:20260330T{hour:02}0000Z\nDURATION:PT1H"))
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

fn zip(files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in files {
        archive.start_file(*name, SimpleFileOptions::default()).unwrap();
        archive.write_all(text.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}
