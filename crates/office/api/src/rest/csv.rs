//! Tables for spreadsheets (RFC 4180).
//!
//! A spreadsheet must not execute text of clients as a formula: a cell that would begin one gets an apostrophe in
//! front, which marks it as text. Programs that need the exact text request JSON.

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use csv::{Terminator, WriterBuilder};
use http_api::json::Change;

use super::history::ExportedChange;

pub const CSV: &str = "text/csv; charset=utf-8; header=present";
/// Without it Excel reads a file in the code page of the system.
const BOM: char = '\u{feff}';
const HEAD: [&str; 8] = ["position", "at", "source", "what", "status", "basic", "activities", "note"];

/// Returns the history of one presentity.
pub fn table(changes: &[Change]) -> String {
    head(&HEAD) + &written(changes.iter().map(cells))
}

/// Returns the header of an export, which has the presentity in the first column.
pub fn export_head() -> String {
    head(&[&["presentity"][..], &HEAD, &["name", "department"]].concat())
}

/// Returns rows of an export.
pub fn export_rows(changes: impl Iterator<Item = ExportedChange>) -> String {
    written(
        changes
            .map(|row| [vec![row.presentity], cells(&row.change), vec![row.name, row.department]].concat()),
    )
}

/// Returns the beginning of a file: the byte-order mark and the header row.
pub fn head(columns: &[&str]) -> String {
    BOM.to_string() + &written([columns.iter().map(|column| (*column).to_owned()).collect()].into_iter())
}

/// Returns a table that a browser saves under a name.
pub fn download(name: &str, table: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, CSV.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
    ];
    (headers, table).into_response()
}

fn cells(change: &Change) -> Vec<String> {
    let Change { position, at, source, what, status, basic, activities, note } = change.clone();
    vec![position, at, source, what, status, basic, activities.join(" "), note]
}

/// Returns rows as CSV. No cell is a formula, whichever separator a spreadsheet expects.
pub fn written(rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut table = WriterBuilder::new().terminator(Terminator::CRLF).from_writer(Vec::new());
    for row in rows {
        table.write_record(row.iter().map(|cell| sheets::guarded(cell))).expect("a Vec takes all bytes");
    }
    String::from_utf8(table.into_inner().expect("a Vec takes all bytes")).expect("the cells are UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_quoted_if_needed_and_never_a_formula() {
        for (note, cell) in [
            ("plain", "plain"),
            ("a, \"b\"\nc", "\"a, \"\"b\"\"\nc\""),
            ("=HYPERLINK(\"http://evil\")", "\"'=HYPERLINK(\"\"http://evil\"\")\""),
            ("back at 3;=1+1;", "back at 3;'=1+1;"),
            ("+4930123", "'+4930123"),
        ] {
            let change = Change { note: note.into(), ..change() };

            assert!(table(&[change]).ends_with(&format!(",{cell}\r\n")), "{note}");
        }
    }

    #[test]
    fn every_entry_is_a_row_below_the_header() {
        let expected = "\u{feff}position,at,source,what,status,basic,activities,note\r\n\
                        7.0,2026-03-01T00:00:00.000Z,portal,said,away,open,away meal,\"Lunch, later\"\r\n";
        assert_eq!(table(&[change()]), expected);
    }

    fn change() -> Change {
        Change {
            position: "7.0".into(),
            at: "2026-03-01T00:00:00.000Z".into(),
            source: "portal".into(),
            what: "said".into(),
            status: "away".into(),
            basic: "open".into(),
            activities: vec!["away".into(), "meal".into()],
            note: "Lunch, later".into(),
        }
    }
}
