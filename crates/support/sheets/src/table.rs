//! The rows of a spreadsheet below its header row, and the names in that row.

use std::collections::BTreeMap;

use reasons::Reason;
use settings::Problem;

/// Rows that may precede the header row, such as a title, a date and empty rows.
pub const ABOVE_NAMES: usize = 20;
/// A wider row is no header row. A sheet of Excel has so many columns.
pub const MAX_COLUMNS: usize = 16_384;
/// The characters of a column's name that are read.
const MAX_NAME: usize = 200;
/// The columns or lines that one warning names.
const MAX_NAMED: usize = 10;

pub struct Table<'a, C> {
    pub columns: C,
    /// An error is a row whose cells may be in the wrong columns.
    pub rows: Box<dyn Iterator<Item = Result<Row, Problem>> + 'a>,
    pub unread: Vec<UnreadSheet>,
}

/// A further sheet of a workbook that has a header row.
pub struct UnreadSheet {
    pub name: String,
    /// The name of the sheet that is read.
    pub first: String,
}

/// The meaning of a header row.
pub trait Header {
    /// Returns the number of cells that every row needs.
    fn needed(&self) -> usize;
}

/// A row that is not empty.
pub struct Row {
    /// Counted from 1.
    pub line: usize,
    /// The cells that are not empty, by their column: a text, or the damage of a value that cannot be one.
    pub cells: BTreeMap<usize, Result<String, &'static str>>,
}

/// The names in a row, in lower case and with `_` between words.
pub struct Names {
    names: Vec<(usize, String)>,
    line: usize,
}

impl UnreadSheet {
    pub fn warning(&self, what: &str) -> String {
        format!("the sheet {:?} is not read: move its {what} to the sheet {:?}", self.name, self.first)
    }
}

impl Names {
    pub fn of(row: &Row) -> Names {
        let names = row.cells.iter().filter_map(|(at, cell)| Some((*at, name_in(cell.as_ref().ok()?))));
        Names { names: names.collect(), line: row.line }
    }

    /// Returns the column with one of these names. Refuses two such columns.
    pub fn only(&self, known: &[&str]) -> Result<Option<usize>, Problem> {
        let mut found = self.names.iter().filter(|(_, name)| known.contains(&name.as_str()));
        match (found.next(), found.next()) {
            (Some((_, first)), Some((_, second))) => {
                let reason = format!("the columns `{first}` and `{second}` mean the same");
                Err(Problem::with_remedy(reason, "keep one").on_line(self.line))
            }
            (found, _) => Ok(found.map(|(at, _)| *at)),
        }
    }

    /// Returns the column with the earliest of these names. Compares only letters and digits.
    pub fn first(&self, known: &[&str]) -> Option<usize> {
        let is =
            |name: &str, known: &str| name.chars().filter(|char| char.is_alphanumeric()).eq(known.chars());
        known.iter().find_map(|known| self.names.iter().find(|(_, name)| is(name, known))).map(|(at, _)| *at)
    }

    /// Returns the columns with these names, in the order of the names.
    pub fn each(&self, known: &[&str]) -> Vec<usize> {
        known.iter().filter_map(|known| self.first(&[known])).collect()
    }

    pub fn has(&self, known: &[&str]) -> bool {
        self.first(known).is_some()
    }

    pub fn name(&self, column: usize) -> &str {
        self.names.binary_search_by_key(&column, |(at, _)| *at).map_or("", |index| &self.names[index].1)
    }

    /// Returns whether a cell repeats the name of its column.
    pub fn is(&self, column: usize, cell: &str) -> bool {
        self.name(column) == name_in(cell)
    }

    /// Returns the names of the other columns.
    pub fn except(&self, used: &[usize]) -> Vec<String> {
        self.names.iter().filter(|(at, _)| !used.contains(at)).map(|(_, name)| name.clone()).collect()
    }

    /// Replaces `Name [displayName] Required`, as in the templates of Entra, by the name in brackets.
    pub fn by_brackets(mut self) -> Names {
        for (_, name) in &mut self.names {
            let Some((outer, rest)) = name.split_once('[') else { continue };
            *name = match rest.split_once(']') {
                // Google writes remarks there.
                Some(("required" | "read_only" | "upload_only", _)) => outer.trim_end_matches('_').to_owned(),
                Some((inner, _)) => inner.to_owned(),
                None => continue,
            };
        }
        self
    }
}

fn name_in(cell: &str) -> String {
    let name: String = cell.trim().chars().take(MAX_NAME).collect();
    // Names are compared without their signs, so `Employee #` would be the column of the employee's name.
    let name = match name.strip_suffix(['#', '№']).map(|word| word.trim().to_lowercase()).as_deref() {
        Some("employee" | "mitarbeiter") => "employee number".to_owned(),
        _ => name,
    };
    name.to_lowercase().replace([' ', '-', '\u{a0}'], "_")
}

/// Names the first of some things; `None` if there are none.
pub fn warning((text, named): (&str, Vec<String>)) -> Option<String> {
    warning_about((text.into(), named)).map(|warning| warning.to_string())
}

/// The same with clauses, for the warnings of an import, which a page translates.
pub fn warning_about((what, named): (Reason, Vec<String>)) -> Option<Reason> {
    let (first, rest) = named.split_at(named.len().min(MAX_NAMED));
    if first.is_empty() {
        return None;
    }
    let first = first.join(", ");
    let listed = if rest.is_empty() { Reason::from(first) } else { reasons::and_more(&first, &rest.len()) };
    Some(what.because(listed))
}
