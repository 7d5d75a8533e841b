//! The header row of a list of people: the guessed meaning of each column, corrected by the administrator's choices.

use std::collections::{BTreeMap, BTreeSet};

use reasons::Reason;
use settings::Problem;

use super::{SheetOptions, guess, shortened};
use crate::csv_file::SEPARATORS;
use crate::holder::HolderColumns;
use crate::meaning::{ColumnMeaning, column_key};
use crate::table::{Header, Names, Row, warning_about};

/// The characters of a column's name and of its example that are shown.
const MAX_SHOWN: usize = 60;
/// A column with one of these in its name gets no example.
const SECRETS: [&str; 8] = ["pass", "secret", "pin", "pw", "ha1", "kennwort", "token", "key"];

/// Positions count from 0.
pub struct PeopleHeader {
    pub names: Names,
    pub holder: HolderColumns,
    pub columns: BTreeMap<usize, SheetColumn>,
    /// The columns that are read. Of several columns with one meaning the preferred column comes first.
    pub meanings: Vec<(usize, ColumnMeaning)>,
    /// VitalPBX's column that tells an extension from a further device of that extension.
    pub mode: Option<usize>,
    /// The column of the main address is named as one of numbers.
    pub expects_numbers: bool,
    /// The file has SIP passwords, or another column that only a PBX exports.
    pub is_of_pbx: bool,
}

/// A column of a file, as a preview shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct SheetColumn {
    /// As in the header row.
    pub name: String,
    /// Identifies the column in [`crate::ColumnChoices`].
    pub key: String,
    pub meaning: ColumnMeaning,
    /// The meaning is an administrator's choice, and no guess.
    pub is_chosen: bool,
    /// The first value; empty for passwords.
    pub example: String,
}

impl PeopleHeader {
    /// Reads any row as a header row; `None` if it was split at the wrong separator.
    pub fn of(row: &Row, options: &SheetOptions) -> Result<Option<PeopleHeader>, Problem> {
        // With the wrong separator, `user,name` is one cell that reads as `username`.
        if row.cells.len() == 1 && row.cells.values().flatten().any(|name| name.contains(SEPARATORS)) {
            return Ok(None);
        }
        let mut columns = unread_columns(row);
        let chosen = chosen_meanings(&columns, options);
        let names = Names::of(row).by_brackets();
        let mut meanings = match guess::meanings(row, &names, &options.texts) {
            Ok(guessed) => guessed,
            // Two columns seem to mean the same, which a choice for one of them resolves.
            Err(_) => {
                let mut others = Row { line: row.line, cells: row.cells.clone() };
                others.cells.retain(|at, _| chosen.iter().all(|(column, _)| column != at));
                guess::meanings(&others, &Names::of(&others).by_brackets(), &options.texts)?
            }
        };
        for &(at, meaning) in &chosen {
            let replaces = !matches!(meaning, ColumnMeaning::Aliases | ColumnMeaning::Blocked);
            meanings.retain(|&(column, guessed)| !(column == at || replaces && guessed == meaning));
        }
        meanings.extend(chosen.iter().filter(|(_, meaning)| *meaning != ColumnMeaning::Ignored));
        let main =
            meanings.iter().find(|(_, meaning)| *meaning == ColumnMeaning::Extension).map(|(at, _)| *at);
        if main.is_some() {
            meanings.retain(|(_, meaning)| *meaning != ColumnMeaning::Phone);
        }
        for (at, meaning) in meanings.iter().chain(&chosen) {
            if let Some(column) = columns.get_mut(at) {
                column.meaning = *meaning;
                column.is_chosen = chosen.contains(&(*at, *meaning));
            }
        }
        Ok(Some(PeopleHeader {
            holder: HolderColumns::of(&meanings),
            mode: names.first(&["mode"]),
            expects_numbers: main.is_some_and(|at| names.each(&guess::EXTENSION).contains(&at)),
            is_of_pbx: names.has(&guess::OF_PBX)
                || meanings.iter().any(|(_, meaning)| *meaning == ColumnMeaning::SipPassword),
            names,
            columns,
            meanings,
        }))
    }

    pub fn all(&self, wanted: ColumnMeaning) -> impl Iterator<Item = usize> {
        self.meanings.iter().filter(move |(_, meaning)| *meaning == wanted).map(|(at, _)| *at)
    }

    pub fn first(&self, meaning: ColumnMeaning) -> Option<usize> {
        self.all(meaning).next()
    }

    /// Returns whether a column can give the main address.
    pub fn has_address(&self) -> bool {
        self.number_column().is_some() || self.holder.has_email()
    }

    /// Returns the name of the column of addresses if it is an address itself. The row is then a person, who would be lost.
    pub fn address_as_name(&self) -> Option<&str> {
        let at = self.number_column().or(self.first(ColumnMeaning::Email))?;
        let name = &self.columns.get(&at)?.name;
        let is_number = name.contains(char::is_numeric) && !name.contains(char::is_alphabetic);
        (is_number || name.contains('@')).then_some(name)
    }

    /// Returns whether only some names end with a colon, as in the filter of a report: `User:,admin,Department:,All`.
    pub fn has_labelled_value(&self) -> bool {
        let labels = self.columns.values().filter(|column| column.name.ends_with(':')).count();
        (1..self.columns.len()).contains(&labels)
    }

    /// Returns whether a row repeats the header row.
    pub fn is_repeated_by(&self, row: &Row) -> bool {
        row.cells.len() > 1
            && row.cells.iter().all(|(at, cell)| cell.as_ref().is_ok_and(|text| self.names.is(*at, text)))
    }

    /// Gives the columns without an example the values of a row.
    pub fn take_examples(&mut self, row: &Row) {
        for (at, cell) in &row.cells {
            let (Some(column), Ok(text)) = (self.columns.get_mut(at), cell) else { continue };
            let is_secret = matches!(column.meaning, ColumnMeaning::SipPassword | ColumnMeaning::Ha1)
                || SECRETS.iter().any(|word| column.key.contains(word));
            if column.example.is_empty() && !is_secret {
                column.example = shortened(text.trim(), MAX_SHOWN);
            }
        }
    }

    pub fn warnings(&self, options: &SheetOptions) -> Vec<Reason> {
        let is_unread = |column: &SheetColumn| column.meaning == ColumnMeaning::Ignored && !column.is_chosen;
        let unread = self.columns.iter().filter(|(_, column)| is_unread(column));
        let unread: Vec<_> = unread.map(|(at, _)| shortened(self.names.name(*at), MAX_SHOWN)).collect();
        let has_unread_role = unread.iter().any(|name| name == "role");
        let mut warnings = Vec::from_iter(warning_about((reasons::columns_unread(), unread)));
        if self.first(ColumnMeaning::Extension).is_none() {
            warnings.push(match self.number_column() {
                Some(at) => reasons::address_from_phone(&self.names.name(at)),
                None => reasons::address_from_mail(),
            });
        }
        if has_unread_role && self.first(ColumnMeaning::Role).is_none() {
            warnings.push(reasons::column_role());
        }
        if let Some(at) = self.first(ColumnMeaning::VoicemailEmail) {
            warnings.push(reasons::column_voicemail(&self.names.name(at)));
        }
        let kept =
            self.columns.values().filter(|column| column.is_chosen && !options.chosen.names(&column.key));
        let kept = kept.map(|column| format!("{} ({})", column.name, column.meaning.name()));
        warnings.extend(warning_about((reasons::columns_kept(), kept.collect())));
        warnings
    }

    fn number_column(&self) -> Option<usize> {
        self.first(ColumnMeaning::Extension).or(self.first(ColumnMeaning::Phone))
    }
}

impl Header for PeopleHeader {
    /// A row with fewer cells than names may have another separator, or lack a cell in the middle.
    fn needed(&self) -> usize {
        1 + self.number_column().max(self.first(ColumnMeaning::Domain)).unwrap_or(0)
    }
}

/// Returns the columns of a header row, each with a key of its own and without a meaning.
fn unread_columns(row: &Row) -> BTreeMap<usize, SheetColumn> {
    let mut counts = BTreeMap::<String, usize>::new();
    let mut columns = BTreeMap::new();
    for (at, cell) in &row.cells {
        let Ok(name) = cell else { continue };
        let key = column_key(name);
        let count = counts.entry(key.clone()).or_default();
        *count += 1;
        let column = SheetColumn {
            name: shortened(name.trim(), MAX_SHOWN),
            key: if *count == 1 { key } else { column_key(&format!("{key}#{count}")) },
            meaning: ColumnMeaning::Ignored,
            is_chosen: false,
            example: String::new(),
        };
        columns.insert(*at, column);
    }
    columns
}

/// Returns the choices of this import, and then the kept choices that do not contradict them.
fn chosen_meanings(
    columns: &BTreeMap<usize, SheetColumn>,
    options: &SheetOptions,
) -> Vec<(usize, ColumnMeaning)> {
    let mut chosen = Vec::new();
    let mut taken = BTreeSet::new();
    for (at, column) in columns {
        let Some(meaning) = options.chosen.get(&column.key) else { continue };
        taken.insert(meaning.name());
        chosen.push((*at, meaning));
    }
    for (at, column) in columns.iter().filter(|(_, column)| !options.chosen.names(&column.key)) {
        if let Some(meaning) = options.kept.get(&column.key)
            && (meaning.is_repeatable() || taken.insert(meaning.name()))
        {
            chosen.push((*at, meaning));
        }
    }
    chosen
}
