//! Reads a list of people for an import. An empty cell leaves what the directory has.
//!
//! `guess` and `header` give each column its meaning, and `rows` reads the rows by these meanings.

mod guess;
mod header;
mod rows;

use std::collections::BTreeMap;

use proto::v1::{ImportRow, PersonFields, RowStanding};
use reasons::Reason;
use settings::Problem;

use self::header::PeopleHeader;
pub use self::header::SheetColumn;
use self::rows::{Remarks, RowReader};
use crate::content::Content;
use crate::meaning::{ColumnChoices, ColumnMeaning};
use crate::table::{Row, Table};

/// The rows of one file.
const MAX_ROWS: usize = 200_000;
/// The rows in which the example of a column is sought.
const EXAMPLE_ROWS: usize = 20;
/// As in `people.proto`, in bytes.
const MAX_SUPPLIER: usize = 32;

/// How a file is read.
#[derive(Default)]
pub struct SheetOptions {
    /// That of the rows that name no domain.
    pub domain: Option<String>,
    /// A label such as `windows-1250`. Without it the encoding is detected.
    pub encoding: Option<String>,
    /// The choices for this file. The file must have their columns.
    pub chosen: ColumnChoices,
    /// The choices of earlier imports.
    pub kept: ColumnChoices,
    pub texts: Vec<TextColumn>,
}

#[derive(Debug, Default)]
pub struct PeopleSheet {
    /// A row without a usable number has an empty address.
    pub rows: Vec<ImportRow>,
    pub columns: Vec<SheetColumn>,
    /// The system whose ids the rows have.
    pub supplier: String,
    /// What was passed over, and possible mistakes.
    pub warnings: Vec<Reason>,
}

/// The name of a column whose cells are taken as they are, and the function that sets its field.
pub type TextColumn = (&'static str, fn(&mut PersonFields, String));

/// Why no row of a file can be read.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{reason}: {remedy}")]
pub struct BadSheet {
    pub reason: Reason,
    pub remedy: Reason,
    /// The columns, if another choice of their meanings can help.
    pub columns: Vec<SheetColumn>,
}

/// Reads a CSV or xlsx file. Blocks for a second or more on a large file.
pub fn people(bytes: &[u8], options: &SheetOptions) -> Result<PeopleSheet, BadSheet> {
    let content = match &options.encoding {
        Some(label) => Content::in_encoding(bytes, label)?,
        None => Content::of(bytes).map_err(bad_content)?,
    };
    let Table { columns: mut header, rows: mut later, unread } = table(&content, options)?;
    let first: Vec<_> = later.by_ref().take(EXAMPLE_ROWS).collect();
    first.iter().flatten().for_each(|row| header.take_examples(row));
    let columns: Vec<_> = header.columns.values().cloned().collect();
    if let Some(address) = header.address_as_name() {
        return Err(BadSheet::new(reasons::header_is_person(&address), reasons::add_header()));
    }
    if let Err(bad) = check_choices(&header, &options.chosen) {
        return Err(BadSheet { columns, ..bad });
    }

    let mut reader = RowReader { header: &header, options, remarks: Remarks::default() };
    let mut rows = Vec::new();
    for (count, row) in first.into_iter().chain(later).enumerate() {
        if count == MAX_ROWS {
            return Err(Problem::with_remedy(
                format!("the file has more than {MAX_ROWS} rows"),
                "import it in parts",
            )
            .into());
        }
        match row {
            Ok(row) => rows.extend(reader.read(&row)),
            Err(problem) => {
                let line = problem.line().unwrap_or_default() as u32;
                rows.push(ImportRow { line, problem: problem.to_string(), ..ImportRow::default() });
            }
        }
    }
    if rows.is_empty() {
        return Err(BadSheet::new(reasons::file_no_rows(), reasons::write_rows()));
    }
    if header.first(ColumnMeaning::Phone).is_some() {
        reader.remarks.shared_phones = replace_shared_phones(&mut rows);
    }

    let mut warnings = Vec::new();
    if content.warning().is_some() {
        warnings.push(reasons::file_encoding());
    }
    warnings.extend(header.warnings(options));
    warnings.extend(reader.remarks.warnings());
    warnings.extend(unread.iter().map(|unread| Reason::from(unread.warning("people"))));
    Ok(PeopleSheet { rows, columns, supplier: supplier(&header), warnings })
}

/// An import has a choice of the encoding, which a file of settings lacks.
fn bad_content(problem: Problem) -> BadSheet {
    let (kind, _) = problem.kind_and_fault();
    let mut bad = BadSheet::from(problem);
    if kind == settings::ProblemKind::Encoding {
        bad.remedy = "choose its encoding, or save the file as UTF-8".into();
    }
    bad
}

/// Finds the header row.
fn table<'c>(content: &'c Content<'_>, options: &SheetOptions) -> Result<Table<'c, PeopleHeader>, BadSheet> {
    let tests: [fn(&PeopleHeader) -> bool; 4] = [
        |header| header.has_address() && header.meanings.len() > 1 && !header.has_labelled_value(),
        // A title such as "Extension" is the header row only if no row has two known names.
        |header| header.has_address(),
        // The file is refused, but the administrator gets its columns to choose from.
        |header| header.columns.len() > 1 && !header.meanings.is_empty(),
        |header| header.columns.len() > 1,
    ];
    for test in tests {
        if let Some(table) = content.table(|row: &Row| Ok(PeopleHeader::of(row, options)?.filter(test)))? {
            return Ok(table);
        }
    }
    Err(no_names())
}

fn no_names() -> BadSheet {
    BadSheet::new(reasons::file_no_header(), reasons::choose_column())
}

fn check_choices(header: &PeopleHeader, chosen: &ColumnChoices) -> Result<(), BadSheet> {
    let mut taken = BTreeMap::new();
    for (key, meaning) in chosen.meanings() {
        let Some(column) = header.columns.values().find(|column| column.key == key) else {
            return Err(Problem::with_remedy(
                format!("the file has no column {key:?}"),
                "name a column of its header row",
            )
            .into());
        };
        if let Some(other) = taken.insert(meaning.name(), &column.name)
            && !meaning.is_repeatable()
        {
            let fault = reasons::columns_alike(
                &format_args!("{other:?}"),
                &format_args!("{:?}", column.name),
                &format_args!("{:?}", meaning.label()),
            );
            return Err(BadSheet::new(fault, reasons::choose_one_column()));
        }
    }
    if header.has_address() { Ok(()) } else { Err(no_names()) }
}

/// In an address book several people have the number of the switchboard. They get their mail addresses instead, or no address. Returns
/// their lines.
fn replace_shared_phones(rows: &mut [ImportRow]) -> Vec<String> {
    // A leaver often still has the number of the successor, so only active accounts count.
    let is_active = |row: &ImportRow| row.standing() == RowStanding::Active;
    let mut counts = BTreeMap::<_, usize>::new();
    for fields in rows.iter().filter(|row| is_active(row)).flat_map(|row| &row.fields) {
        *counts.entry(fields.address.clone()).or_default() += 1;
    }
    let mut lines = Vec::new();
    for row in rows {
        let own = usize::from(is_active(row));
        let Some(fields) = row.fields.as_mut().filter(|fields| !fields.address.is_empty()) else { continue };
        if fields.address != row.other_address
            && counts.get(&fields.address).is_some_and(|count| *count > own)
        {
            fields.address.clone_from(&row.other_address);
            lines.push(row.line.to_string());
        }
    }
    lines
}

/// Names the system whose ids a file has after the column of these ids.
fn supplier(header: &PeopleHeader) -> String {
    let column = header.first(ColumnMeaning::PersonId).and_then(|at| header.columns.get(&at));
    let is_of_pbx = header.first(ColumnMeaning::VoicemailEmail).is_some()
        || !header.holder.has_email() && guess::is_export(&header.names);
    match column.map_or("", |column| column.key.as_str()) {
        // The reconciliation knows this name: it trusts the mail addresses less, and expects a row for each extension.
        "" if is_of_pbx => "voicemail".to_owned(),
        "personid" => String::new(),
        "id" if header.names.has(&["userprincipalname"]) => "entra".to_owned(),
        "objectid" => "entra".to_owned(),
        key => {
            let fitting =
                key.char_indices().take_while(|(at, letter)| at + letter.len_utf8() <= MAX_SUPPLIER);
            fitting.map(|(_, letter)| letter).collect()
        }
    }
}

/// Cuts a text after a number of characters.
fn shortened(text: &str, max: usize) -> String {
    match text.char_indices().nth(max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

impl BadSheet {
    fn new(reason: Reason, remedy: Reason) -> BadSheet {
        BadSheet { reason, remedy, columns: Vec::new() }
    }
}

impl From<Problem> for BadSheet {
    fn from(problem: Problem) -> BadSheet {
        let line = problem.line().map(|line| format!("line {line}: ")).unwrap_or_default();
        let (_, fault) = problem.kind_and_fault();
        let remedy = problem.remedy().unwrap_or("correct the file");
        BadSheet::new(format!("{line}{fault}").into(), remedy.into())
    }
}

#[cfg(test)]
mod tests;
