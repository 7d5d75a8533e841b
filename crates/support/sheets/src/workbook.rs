//! Reads the rows of an xlsx workbook: those of the first visible sheet that has a header row.
//!
//! A number is read as its digits, with the leading zeros that its format shows. Time and memory depend on the cells that exist, not
//! on their positions.

use std::collections::BTreeSet;
use std::io::{self, Cursor, Read};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx, XlsxError};
use icu_normalizer::ComposingNormalizerBorrowed;
use settings::Problem;
use zip::ZipArchive;

use crate::cell::SHORTENED;
use crate::table::{ABOVE_NAMES, Row, Table, UnreadSheet};

/// The largest workbook after decompression, and the most text in the cells of its sheets, in bytes. An account takes about 300.
const MAX_BYTES: u64 = 128 << 20;
/// Spreadsheets keep 15 digits of a number, and replace further ones by zeros.
const MAX_NUMBER: f64 = 1e15;
/// The characters that a format may show before a number, such as `+43` or `0`.
const MAX_PREFIX: usize = 16;
/// The characters of a format that are read; Excel allows no more.
const MAX_FORMAT: usize = 255;
const ZIP: &[u8] = b"PK\x03\x04";
/// The container of xls files, and of xlsx files with a password.
const COMPOUND_FILE: &[u8] = b"\xd0\xcf\x11\xe0";

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// Detects a workbook by its first bytes.
pub fn is_workbook(bytes: &[u8]) -> bool {
    bytes.starts_with(ZIP) || bytes.starts_with(COMPOUND_FILE)
}

pub fn read<C>(
    bytes: &[u8],
    header: impl Fn(&Row) -> Result<Option<C>, Problem>,
) -> Result<Option<Table<'static, C>>, Problem> {
    read_within(MAX_BYTES, bytes, header)
}

fn read_within<C>(
    max_bytes: u64,
    bytes: &[u8],
    header: impl Fn(&Row) -> Result<Option<C>, Problem>,
) -> Result<Option<Table<'static, C>>, Problem> {
    if bytes.starts_with(COMPOUND_FILE) {
        return Err(Problem::with_remedy(
            "it is an xls file or has a password",
            "save it as xlsx without a password, or as CSV",
        ));
    }
    if unpacked_bytes(bytes, max_bytes).map_err(unreadable)? > max_bytes {
        return Err(too_large(max_bytes));
    }
    let mut workbook: Workbook<'_> = Xlsx::new(Cursor::new(bytes)).map_err(unreadable)?;
    let sheets = workbook.sheets_metadata().iter();
    let visible =
        sheets.filter(|sheet| sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible);
    let names: Vec<_> = visible.map(|sheet| sheet.name.clone()).collect();
    let (mut found, mut room) = (None::<(Table<'_, C>, &str)>, max_bytes);
    for name in &names {
        let rows = rows(&mut workbook, name, &mut room).map_err(unreadable)?;
        let mut rows = rows.ok_or_else(|| too_large(max_bytes))?.into_iter();
        let columns = rows.by_ref().take(ABOVE_NAMES).find_map(|row| header(&row).transpose());
        match (&mut found, columns) {
            (_, None) => {}
            (None, Some(columns)) => {
                found = Some((
                    Table { columns: columns?, rows: Box::new(rows.map(Ok)), unread: Vec::new() },
                    name,
                ));
            }
            (Some((table, first)), Some(_)) => {
                table.unread.push(UnreadSheet { name: name.clone(), first: first.to_string() })
            }
        }
    }
    Ok(found.map(|(table, _)| table))
}

/// Returns the size of the parts, or a size above `max_bytes`. The sizes in the archive's directory may be false.
fn unpacked_bytes(bytes: &[u8], max_bytes: u64) -> io::Result<u64> {
    let (mut archive, mut sum) = (ZipArchive::new(Cursor::new(bytes))?, 0);
    for index in 0..archive.len() {
        sum += io::copy(&mut archive.by_index(index)?.take(max_bytes + 1 - sum), &mut io::sink())?;
    }
    Ok(sum)
}

/// Returns the rows that are not empty; `None` if their text needs more than `room` bytes. Many cells may share one long text.
fn rows(workbook: &mut Workbook<'_>, sheet: &str, room: &mut u64) -> Result<Option<Vec<Row>>, XlsxError> {
    let uncomputed = uncomputed(workbook, sheet)?;
    let (mut reader, mut rows) = (workbook.worksheet_cells_reader(sheet)?, Vec::<Row>::new());
    while let Some((cell, style)) = reader.next_cell_with_style_id()? {
        let format = reader.styles().get(style).and_then(|style| style.number_format.as_ref());
        let content = match uncomputed.contains(&cell.get_position()) {
            true => Err(
                "is a formula without a stored result: open the file in a spreadsheet program and save it",
            ),
            false => text(cell.get_value(), format.map_or("", |format| &format.format_code)),
        };
        let Some(left) = room.checked_sub(content.as_ref().map_or(0, String::len) as u64) else {
            return Ok(None);
        };
        *room = left;
        if content.as_ref().is_ok_and(|text| text.trim().is_empty()) {
            continue;
        }
        let (row, column) = cell.get_position();
        let (line, cell) = (row as usize + 1, (column as usize, content));
        match rows.last_mut().filter(|last| last.line == line) {
            Some(last) => last.cells.extend([cell]),
            None => rows.push(Row { line, cells: [cell].into() }),
        }
    }
    Ok(Some(rows))
}

/// Returns the positions of the formulas without a result. Programs that generate workbooks compute none.
fn uncomputed(workbook: &mut Workbook<'_>, sheet: &str) -> Result<BTreeSet<(u32, u32)>, XlsxError> {
    let (mut reader, mut found) = (workbook.worksheet_cells_reader(sheet)?, BTreeSet::new());
    while let Some(cell) = reader.next_cell_with_formula_metadata()? {
        if cell.formula.is_some() && cell.value == DataRef::Empty {
            found.insert(cell.pos);
        }
    }
    Ok(found)
}

fn text(value: &DataRef<'_>, format: &str) -> Result<String, &'static str> {
    let composed = |text: &str| ComposingNormalizerBorrowed::new_nfc().normalize(text).into_owned();
    match value {
        DataRef::Empty => Ok(String::new()),
        DataRef::String(text) => Ok(composed(text)),
        DataRef::SharedString(text) => Ok(composed(text)),
        DataRef::Bool(flag) => Ok(flag.to_string()),
        DataRef::Int(number) => digits(*number as f64, format),
        DataRef::Float(number) => digits(*number, format),
        DataRef::Error(_) => Ok("#VALUE!".to_owned()),
        DataRef::DateTime(_) | DataRef::DateTimeIso(_) | DataRef::DurationIso(_) => {
            Err("is a date or a time for the spreadsheet: format the column as text and enter it again")
        }
    }
}

/// Formats such as `0000` and `\+0` show zeros and a plus sign that the number lacks.
fn digits(number: f64, format: &str) -> Result<String, &'static str> {
    if number.abs() >= MAX_NUMBER {
        return Err(SHORTENED);
    }
    if number.fract() != 0.0 || format.contains('%') {
        return Err("is a fraction for the spreadsheet: format the column as text and enter it again");
    }
    // A spreadsheet takes the list `301,302` for a number with a separator of thousands.
    if number >= 1e5 && format.contains("#,##") {
        return Err(
            "is one number with separators of thousands for the spreadsheet: format the column as text and enter it again",
        );
    }
    let mut prefix = String::new();
    let mut places = Vec::new();
    let (mut is_quoted, mut is_escaped) = (false, false);
    for character in format.chars().take(MAX_FORMAT) {
        let is_literal = std::mem::take(&mut is_escaped) || is_quoted;
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if !is_literal => is_escaped = true,
            '0' | '#' if !is_literal => places.push(character),
            ';' | '.' if !is_literal => break,
            '+' | '0'..='9' if places.is_empty() && prefix.len() < MAX_PREFIX => prefix.push(character),
            _ if notation::is_separator(character) => {}
            // The format of an amount, or `General`.
            _ => return Ok(number.to_string()),
        }
    }
    // Digits fill the places from the right. Of the places that are left, `0` shows a zero and `#` shows nothing.
    let digits = number.to_string();
    places.truncate(places.len().saturating_sub(digits.len()));
    prefix.extend(places.into_iter().filter(|place| *place == '0'));
    Ok(format!("{prefix}{digits}"))
}

fn unreadable(error: impl std::fmt::Display) -> Problem {
    Problem::with_remedy(format!("it is not a complete xlsx workbook ({error})"), "save it as xlsx or as CSV")
}

fn too_large(max_bytes: u64) -> Problem {
    let limit = max_bytes >> 20;
    Problem::with_remedy(
        format!("the workbook has more than {limit} MiB after decompression"),
        "save it as CSV",
    )
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use zip::ZipWriter;
    use zip::write::SimpleFileOptions;

    use super::*;
    use crate::columns::Columns;
    use crate::{Content, Sheet};

    const NAMES: &str = "user|password";

    #[test]
    fn a_list_that_became_a_number_is_refused() {
        assert!(digits(301_302.0, "#,##0").is_err());
        assert_eq!(digits(301_302.0, "General").as_deref(), Ok("301302"));
    }

    #[test]
    fn a_number_with_spaces_is_one_user_and_a_repeated_head_is_none() {
        let rows = [NAMES, "0664 123|a", NAMES, "(555) 123-4|b"];

        let sheet = read(&workbook(&[("visible", &rows)]), &["lab.test".into()]).unwrap();

        assert_eq!(accounts(&sheet), ["0664123 a", "5551234 b"]);
        assert!(sheet.warnings[0].contains("repeat the header row"), "{:?}", sheet.warnings);
    }

    #[test]
    fn an_empty_cell_in_the_column_enabled_gets_a_warning() {
        let rows = ["user|password|enabled", "101|a|x", "102|b|"];

        let sheet = read(&workbook(&[("visible", &rows)]), &["lab.test".into()]).unwrap();

        assert!(
            sheet.warnings[0].starts_with("`enabled` is empty") && sheet.warnings[0].ends_with('3'),
            "{:?}",
            sheet.warnings
        );
    }

    #[test]
    fn the_digits_that_a_format_adds_are_part_of_the_number() {
        for (format, shown) in [
            (r"00\ 00", "0123"),
            (r##""0"#"##, "0123"),
            (r"\00", "0123"),
            (r#""+43 "0"#, "+43123"),
            (r###"0#" "##"###, "0123"),
            (r"0#\.##", "0123"),
            ("0.00", "123"),
            ("#,##0", "123"),
            ("General", "123"),
        ] {
            assert_eq!(digits(123.0, format).as_deref(), Ok(shown), "{format}");
        }
    }

    #[test]
    fn numbers_are_read_as_their_cells_show_them() {
        let rows = [
            "Phones",
            "",
            NAMES,
            "=101|0123",
            "=102.0|=123@1",
            "=4930123456789@2|=7.5E2",
            "gru\u{308}n|=0@1",
        ];

        let sheet = read(&workbook(&[("visible", &rows)]), &["lab.test".into()]).unwrap();

        let expected = ["101 0123", "102 0123", "+4930123456789 750", "gr%C3%BCn 0000"];
        assert_eq!(accounts(&sheet), expected);
        assert!(sheet.warnings.is_empty(), "{:?}", sheet.warnings);
    }

    #[test]
    fn a_value_that_the_spreadsheet_has_changed_is_refused_with_its_row_unless_its_column_is_unused() {
        let read = |row: &str| {
            read(&workbook(&[("visible", &["user|password|since", "", row])]), &["a.test".into()])
        };

        for (row, expected) in [
            ("ann|=1234567890123450", "a.xlsx:3: `password` is a number that the spreadsheet has shortened"),
            ("ann|=12.5", "a.xlsx:3: `password` is a fraction"),
            ("ann|=</v><f>A1</f><v>", "a.xlsx:3: `password` is a formula without a stored result"),
            ("=45000@3|pw", "a.xlsx:3: `user` is a date"),
        ] {
            let refusal = read(row).err().unwrap().in_file("a.xlsx");
            assert!(refusal.starts_with(expected), "{refusal}");
        }
        assert!(read("ann|pw|=45000@3").is_ok());
    }

    #[test]
    fn the_first_visible_sheet_with_accounts_is_read_and_a_warning_names_another_one() {
        let sheets: [(&str, &[&str]); 4] = [
            ("hidden", &[NAMES, "old|pw"]),
            ("visible", &["Notes"]),
            ("visible", &[NAMES, "ann|pw"]),
            ("visible", &[NAMES, "bob|pw"]),
        ];

        let sheet = read(&workbook(&sheets), &["lab.test".into()]).unwrap();

        assert_eq!(accounts(&sheet), ["ann pw"]);
        assert_eq!(sheet.warnings, ["the sheet \"S3\" is not read: move its accounts to the sheet \"S2\""]);
    }

    #[test]
    fn people_are_read_from_a_workbook_and_a_damaged_cell_is_left_out() {
        let rows = ["Staff", "Extension|Name", "=101@1|Anna Berg", "=45000@3|Bob Stone"];

        let options = crate::SheetOptions { domain: Some("lab.test".into()), ..Default::default() };
        let sheet = crate::people(&workbook(&[("visible", &rows)]), &options).unwrap();

        let anna = sheet.rows[0].fields.as_ref().unwrap();
        assert_eq!((&*anna.address, anna.name()), ("sip:0101@lab.test", "Anna Berg"));
        assert!(
            sheet.warnings[0].to_string().contains("line 4 is left out: `extension` is a date"),
            "{:?}",
            sheet.warnings
        );
    }

    #[test]
    fn a_workbook_that_is_too_large_incomplete_or_in_another_format_is_refused() {
        let long = format!("ann|{}", "a".repeat(600_000));
        let refusal = |bytes: &[u8]| read_within(1 << 20, bytes, Columns::of).err().unwrap().to_string();
        let small = workbook(&[("visible", &[NAMES, "ann@lab.test|pw"])]);

        assert!(refusal(&workbook(&[("visible", &[NAMES, &long, &long])])).contains("more than 1 MiB"));
        assert!(
            refusal(&workbook(&[("visible", &["#"; 2000])])).contains("more than 1 MiB"),
            "a shared text"
        );
        assert!(refusal(COMPOUND_FILE).contains("xls file or has a password"));
        for end in (4..small.len()).step_by(17) {
            assert!(refusal(&small[..end]).contains("not a complete xlsx workbook"), "{end}");
        }
    }

    fn read(bytes: &[u8], served: &[String]) -> Result<Sheet, Problem> {
        crate::accounts(&Content::of(bytes)?, served)
    }

    fn accounts(sheet: &Sheet) -> Vec<String> {
        let text = |account: &settings::Value, key| -> String {
            serde::Deserialize::deserialize(account.get(key).unwrap().clone()).unwrap()
        };
        let pair = |account| format!("{} {}", text(account, "uri"), text(account, "password"));
        sheet
            .accounts
            .iter()
            .map(|account| pair(account).replace("sip:", "").replace("@lab.test", ""))
            .collect()
    }

    /// Writes sheets with their states. In a row, `|` separates cells, `=101` is a number, `=101@1` has a style, and `#` is a long
    /// shared text. The styles from 1 are `0000`, `\+0` and a date.
    fn workbook(sheets: &[(&str, &[&str])]) -> Vec<u8> {
        const TYPES: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        let cell =
            |cell: &str| match cell.strip_prefix('=').map(|rest| rest.split_once('@').unwrap_or((rest, "0")))
            {
                Some((number, style)) => format!("<c s=\"{style}\"><v>{number}</v></c>"),
                None if cell == "#" => "<c t=\"s\"><v>0</v></c>".to_owned(),
                None => format!("<c t=\"inlineStr\"><is><t>{cell}</t></is></c>"),
            };
        let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
        let mut add = |name: &str, content: &str| {
            zip.start_file(name, SimpleFileOptions::default()).unwrap();
            zip.write_all(content.as_bytes()).unwrap();
        };
        let (mut list, mut links) = (String::new(), String::new());
        for (at, (state, rows)) in sheets.iter().enumerate() {
            let row = |row: &&str| format!("<row>{}</row>", row.split('|').map(cell).collect::<String>());
            let rows: String = rows.iter().map(row).collect();
            add(
                &format!("xl/worksheets/{at}.xml"),
                &format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
            );
            list += &format!("<sheet name=\"S{at}\" state=\"{state}\" r:id=\"r{at}\"/>");
            links += &format!(
                "<Relationship Id=\"r{at}\" Type=\"{TYPES}/worksheet\" Target=\"worksheets/{at}.xml\"/>"
            );
        }
        let root =
            format!("<Relationship Id=\"r\" Type=\"{TYPES}/officeDocument\" Target=\"xl/workbook.xml\"/>");
        add("_rels/.rels", &format!("<Relationships>{root}</Relationships>"));
        add("xl/workbook.xml", &format!("<workbook xmlns:r=\"{TYPES}\"><sheets>{list}</sheets></workbook>"));
        add("xl/_rels/workbook.xml.rels", &format!("<Relationships>{links}</Relationships>"));
        add("xl/sharedStrings.xml", &format!("<sst><si><t>{}</t></si></sst>", "a".repeat(1000)));
        add(
            "xl/styles.xml",
            r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="0000"/><numFmt numFmtId="165" formatCode="\+0"/></numFmts>
            <cellXfs><xf numFmtId="0"/><xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="14"/></cellXfs></styleSheet>"#,
        );
        zip.finish().unwrap().into_inner()
    }
}
