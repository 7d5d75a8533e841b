//! Unpacks a calendar file in small parts: plain, gzip (RFC 1952), or a ZIP archive as Google exports it.
//!
//! The unpacked text is never in memory as a whole.

use std::io::{Cursor, Read};

use flate2::bufread::MultiGzDecoder;
use zip::ZipArchive;

use crate::BadCalendar;
use crate::passed_over::{PassedOver, quote};

/// A file that can be read several times.
pub struct Packed<'f> {
    bytes: &'f [u8],
    max_bytes: usize,
    /// With the indexes of the files that are read.
    archive: Option<(Archive<'f>, Vec<usize>)>,
}

type Archive<'f> = ZipArchive<Cursor<&'f [u8]>>;

/// A part of the unpacked text.
pub enum Part<'p> {
    Text(&'p [u8]),
    EndOfFile,
}

const PART_BYTES: u64 = 32 * 1024;
/// The index of an archive takes several times its size in memory.
const MAX_FILES: usize = 10_000;
const GZIP: &[u8] = b"\x1f\x8b";
const ZIP: &[u8] = b"PK\x03\x04";
const ZIP_INDEX_ENTRY: &[u8] = b"PK\x01\x02";

impl<'f> Packed<'f> {
    /// Of an archive with several calendars, only those with one of the `owners` in their name are read, if there are any.
    pub fn open(
        bytes: &'f [u8],
        max_bytes: usize,
        owners: &[String],
        passed_over: &mut PassedOver,
    ) -> Result<Packed<'f>, BadCalendar> {
        if bytes.len() > max_bytes {
            return Err(BadCalendar::TooLarge(max_bytes));
        }
        if !bytes.starts_with(ZIP) {
            return Ok(Packed { bytes, max_bytes, archive: None });
        }
        if bytes.windows(4).filter(|window| *window == ZIP_INDEX_ENTRY).count() > MAX_FILES {
            return Err(damaged(format_args!("it has more than {MAX_FILES} files")));
        }
        let archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
        let names = archive.file_names_raw().map(|name| String::from_utf8_lossy(name).to_lowercase());
        // macOS adds a file of attributes for each file.
        let calendars =
            names.enumerate().filter(|(_, name)| name.ends_with(".ics") && !name.starts_with("__macosx/"));
        let (own, others): (Vec<_>, Vec<_>) =
            calendars.partition(|(_, name)| owners.iter().any(|owner| is_named_after(name, owner)));
        if own.is_empty() && others.len() > 1 {
            passed_over.note(format_args!("the archive has {} calendars, and all count", others.len()));
        }
        for (_, name) in others.iter().filter(|_| !own.is_empty()) {
            let reason = "of the archive is passed over, because another one is named after the owner";
            passed_over.note(format_args!("the file {} {reason}", quote(name)));
        }
        let files = if own.is_empty() { others } else { own }.into_iter().map(|(index, _)| index);
        Ok(Packed { bytes, max_bytes, archive: Some((archive, files.collect())) })
    }

    /// Passes the text to `visit`. Fails as soon as the text is known to exceed the limit.
    pub fn unpack(&mut self, visit: &mut dyn FnMut(Part<'_>)) -> Result<(), BadCalendar> {
        let (max_bytes, mut total, mut part) = (self.max_bytes, 0, Vec::new());
        let mut copy = |reader: &mut dyn Read, announced: u64| loop {
            part.clear();
            total += reader.take(PART_BYTES).read_to_end(&mut part).map_err(damaged)?;
            if total > max_bytes || announced > max_bytes as u64 {
                return Err(BadCalendar::TooLarge(max_bytes));
            }
            if part.is_empty() {
                visit(Part::EndOfFile);
                return Ok(());
            }
            visit(Part::Text(&part));
        };
        match &mut self.archive {
            Some((archive, files)) => files.iter().try_for_each(|index| {
                let mut file = archive.by_index(*index).map_err(damaged)?;
                let announced = file.size();
                copy(&mut file, announced)
            }),
            None if self.bytes.starts_with(GZIP) => copy(&mut MultiGzDecoder::new(self.bytes), 0),
            None => copy(&mut { self.bytes }, 0),
        }
    }
}

/// Google writes `ann@example.com.ics`, or `Ann Lee_ann@example.com.ics`.
fn is_named_after(file: &str, owner: &str) -> bool {
    let before = file.strip_suffix(".ics").and_then(|name| name.strip_suffix(owner));
    before.is_some_and(|before| before.is_empty() || before.ends_with(['/', '_', ' ']))
}

fn damaged(reason: impl ToString) -> BadCalendar {
    BadCalendar::Compressed(reason.to_string())
}
