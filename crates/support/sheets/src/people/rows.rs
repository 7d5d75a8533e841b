//! Reads the rows of a list of people by the meanings of their columns.
//!
//! An odd number, name, department or mail address is left out with a warning, so that one cell does not refuse a whole list. An odd id,
//! role, password or block refuses its row, because the row could otherwise give access to the wrong person.

use notation::{is_placeholder, without_decimals};
use proto::v1::{Addresses, ImportRow, PersonFields, RowStanding};
use reasons::Reason;

use super::guess::{PHONE, USER};
use super::header::{PeopleHeader, SheetColumn};
use super::{SheetOptions, shortened};
use crate::cell::{self, flag, number, plain, with_ascii_digits};
use crate::formula::unguarded;
use crate::holder::HolderField;
use crate::meaning::ColumnMeaning;
use crate::table::{Row, warning_about};
use crate::telephone::{business_phone, is_formatted, marked_extension, telephone_number, typed_extension};

/// The longest cell of a column that is read, in bytes.
const MAX_CELL: usize = 8 << 10;
/// The odd cells that get a warning each.
const MAX_ODD_CELLS: usize = 20;
/// The characters of a reason, which may quote a cell.
const MAX_REASON: usize = 400;
/// What 3CX exports for an extension that is in no department.
const NO_DEPARTMENT: &str = "DEFAULT";
/// The words with which spreadsheets and reports label a row of totals.
const TOTALS: [&str; 16] = [
    "total",
    "totals",
    "subtotal",
    "grand",
    "sum",
    "count",
    "headcount",
    "employees",
    "summe",
    "gesamt",
    "gesamtanzahl",
    "gesamtergebnis",
    "gesamtsumme",
    "ergebnis",
    "anzahl",
    "somme",
];

pub struct RowReader<'a> {
    pub header: &'a PeopleHeader,
    pub options: &'a SheetOptions,
    pub remarks: Remarks,
}

/// The lines about which there is a warning.
#[derive(Default)]
pub struct Remarks {
    pub shared_phones: Vec<String>,
    heads: Vec<String>,
    devices: Vec<String>,
    totals: Vec<String>,
    odd_extensions: Vec<String>,
    roles: Vec<String>,
    /// Whole warnings.
    odd_cells: Vec<String>,
    further_odd_cells: Vec<String>,
}

impl RowReader<'_> {
    /// Returns `None` for a row that describes no person.
    pub fn read(&mut self, row: &Row) -> Option<ImportRow> {
        if self.header.is_repeated_by(row) {
            self.remarks.heads.push(row.line.to_string());
            return None;
        }
        if self.header.mode.is_some_and(|at| row.text(at, "mode") == Ok("add_device")) {
            self.remarks.devices.push(row.line.to_string());
            return None;
        }
        if self.is_total(row) || self.is_heading(row) {
            self.remarks.totals.push(row.line.to_string());
            return None;
        }
        let mut read = ImportRow { line: row.line as u32, ..ImportRow::default() };
        if let Err(problem) = self.fill(row, &mut read) {
            read.problem = shortened(&problem, MAX_REASON);
        }
        Some(read)
    }

    /// Returns whether a row is a total: it has only such words, as in `Total:,,42`, or it has no name and ends like `Sales Total`.
    fn is_total(&self, row: &Row) -> bool {
        let names_total = |word: &str| TOTALS.iter().any(|total| total.eq_ignore_ascii_case(word));
        let words =
            row.cells.values().flatten().flat_map(|cell| cell.split(|letter: char| !letter.is_alphabetic()));
        let mut words = words.filter(|word| !word.is_empty());
        if !words.next_back().is_some_and(names_total) {
            return false;
        }
        let name = self.header.holder.read(row, HolderField::Name).ok().flatten().unwrap_or_default();
        words.all(names_total) || !name.contains(char::is_alphabetic)
    }

    /// Returns whether a row has only a text in place of a number, as a heading or the footer of a report has.
    fn is_heading(&self, row: &Row) -> bool {
        let cell = self.header.first(ColumnMeaning::Extension).and_then(|at| row.cells.get(&at));
        let is_text =
            matches!(cell, Some(Ok(text)) if !text.contains(|one: char| one.is_numeric() || one == '@'));
        is_text && self.header.expects_numbers && row.cells.len() == 1 && self.header.meanings.len() > 1
    }

    /// Reads first what identifies the person, so that the person of a refused row does not count as missing.
    fn fill(&mut self, row: &Row, read: &mut ImportRow) -> Result<(), String> {
        let header = self.header;
        for (at, _) in &header.meanings {
            if matches!(row.cells.get(at), Some(Ok(text)) if text.len() > MAX_CELL) {
                return Err(self.in_column(*at, format!("has more than {MAX_CELL} bytes: shorten it")));
            }
        }
        let fields = read.fields.insert(PersonFields::default());
        fields.name = self.remarks.unless_odd(row, header.holder.read(row, HolderField::Name));
        fields.department = self.remarks.unless_odd(row, header.holder.read(row, HolderField::Department));
        fields.department.take_if(|department| header.is_of_pbx && department.as_str() == NO_DEPARTMENT);
        fields.email = self.remarks.unless_odd(row, header.holder.read(row, HolderField::Email));
        if let Some(at) = header.first(ColumnMeaning::Extension) {
            let user = self.extension(row, at);
            if let Some(user) = self.remarks.unless_odd(row, user) {
                fields.address = self.address(row, &user)?;
                read.is_extension = self.check_extension(row, at, &user);
            }
        } else {
            read.other_address = self.mail_address(row, fields.email())?;
            match self.phone(row, ColumnMeaning::Phone) {
                Ok(Some(user)) => fields.address = self.address(row, &user)?,
                Ok(None) => fields.address.clone_from(&read.other_address),
                // The mail address would stay the main address after the number is corrected.
                Err(reason) => {
                    read.other_address.clear();
                    self.remarks.add_odd_cell(row, &reason);
                }
            }
        }
        fields.supplier_id = header.holder.read(row, HolderField::PersonId)?;
        read.standing = self.standing(row)?.into();
        for &(key, set) in &self.options.texts {
            let text = self.text(row, ColumnMeaning::Text(key))?;
            if !text.is_empty() {
                set(fields, text);
            }
        }
        let aliases = self.aliases(row);
        fields.addresses = self.remarks.unless_odd(row, aliases);
        fields.role = self.role(row)?;
        self.fill_account(row, fields)
    }

    /// Returns the user in the column of the main address; `None` if the cell is empty.
    fn extension(&self, row: &Row, at: usize) -> Result<Option<String>, String> {
        if PHONE.contains(&self.header.names.name(at)) {
            return self.phone(row, ColumnMeaning::Extension);
        }
        let text = self.text(row, ColumnMeaning::Extension)?;
        if text.is_empty() {
            return Ok(None);
        }
        let secret = self.header.first(ColumnMeaning::SipPassword).or(self.header.first(ColumnMeaning::Ha1));
        // The user of an account may have any name.
        let is_account = secret.is_some() && USER.contains(&self.header.names.name(at));
        let user = if is_account && !is_formatted(&text) {
            cell::user(&text)
        } else if self.header.expects_numbers && secret.is_none() {
            marked_extension(&text)
        } else {
            typed_extension(&text)
        };
        user.map(Some).map_err(|reason| self.in_column(at, reason))
    }

    /// Warns of a user that a phone cannot dial. Returns whether a known person moves to this user.
    fn check_extension(&mut self, row: &Row, at: usize, user: &str) -> bool {
        let user = user.trim_start_matches("sip:").split('@').next().unwrap_or_default();
        if PHONE.contains(&self.header.names.name(at)) {
            return user.len() <= notation::MAX_EXTENSION_DIGITS;
        }
        if notation::normalise_number(user).is_some_and(|number| number == user) {
            // Outside the export of a PBX, `number` may be a staff number or a public number.
            let is_vague =
                |column: &SheetColumn| !column.is_chosen && ["number", "nummer"].contains(&&*column.key);
            return self.header.is_of_pbx || !self.header.columns.get(&at).is_some_and(is_vague);
        }
        if self.header.expects_numbers || !user.contains(char::is_alphabetic) {
            self.remarks.odd_extensions.push(row.line.to_string());
            return false;
        }
        // In a staff list `username` may be the name at a computer.
        self.header.columns.get(&at).is_some_and(|column| column.is_chosen || !column.key.starts_with("user"))
    }

    /// Returns the number in an address book; `None` if the cell is empty.
    fn phone(&self, row: &Row, meaning: ColumnMeaning) -> Result<Option<String>, String> {
        let Some(at) = self.header.first(meaning) else { return Ok(None) };
        let cell = self.text(row, meaning)?;
        // Microsoft Graph has a list of one number.
        let text = cell.trim_matches(['[', ']', '"']);
        if text.is_empty() {
            return Ok(None);
        }
        business_phone(text).map(Some).map_err(|reason| self.in_column(at, reason))
    }

    fn address(&self, row: &Row, user: &str) -> Result<String, String> {
        let own_domain = self.text(row, ColumnMeaning::Domain)?;
        if !own_domain.is_empty() || user.contains('@') {
            return cell::address(user, &own_domain);
        }
        let context = self.text(row, ColumnMeaning::Context)?;
        match &self.options.domain {
            Some(domain) => cell::address(user, domain),
            None if context.contains('.') => cell::address(user, &context),
            None => Err(format!(
                "{user:?} has no domain: choose the domain of the import, or add a column `domain`"
            )),
        }
    }

    /// Returns a mail address as a main address; empty if it is in another domain.
    fn mail_address(&self, row: &Row, email: &str) -> Result<String, String> {
        let of_email = email.rsplit('@').next().unwrap_or_default();
        if self.options.domain.as_ref().is_some_and(|domain| !domain.eq_ignore_ascii_case(of_email)) {
            return Ok(String::new());
        }
        Ok(cell::address(&email.to_lowercase(), &self.text(row, ColumnMeaning::Domain)?).unwrap_or_default())
    }

    fn standing(&self, row: &Row) -> Result<RowStanding, String> {
        // The export of Microsoft 365 has no type, but the principal name of a guest has a mark.
        let has_mark = |at: usize| row.text(at, "").is_ok_and(|text| text.contains("#EXT#"));
        let is_guest = match &*self.text(row, ColumnMeaning::UserType)?.to_lowercase() {
            "" => self.header.all(ColumnMeaning::Email).any(has_mark),
            kind => ["guest", "gast", "invité"].contains(&kind),
        };
        if is_guest {
            return Ok(RowStanding::Guest);
        }
        for meaning in [ColumnMeaning::AccountEnabled, ColumnMeaning::AccountDisabled] {
            let Some(at) = self.header.first(meaning) else { continue };
            let is_enabled = match &*self.text(row, meaning)?.to_lowercase() {
                "" | "active" | "enabled" | "aktiv" | "actif" => true,
                "suspended" | "archived" | "disabled" | "inactive" | "inaktiv" | "gesperrt" | "suspendu" => {
                    false
                }
                text => {
                    flag(text).map_err(|reason| self.in_column(at, reason))?
                        == (meaning == ColumnMeaning::AccountEnabled)
                }
            };
            if !is_enabled {
                return Ok(RowStanding::Disabled);
            }
        }
        Ok(RowStanding::Active)
    }

    fn aliases(&self, row: &Row) -> Result<Option<Addresses>, String> {
        let mut addresses = Vec::new();
        for at in self.header.all(ColumnMeaning::Aliases) {
            addresses.extend(aliases_in(row, at).map_err(|reason| self.in_column(at, reason))?);
        }
        Ok((!addresses.is_empty()).then_some(Addresses { addresses }))
    }

    fn role(&mut self, row: &Row) -> Result<Option<String>, String> {
        let role = self.text(row, ColumnMeaning::Role)?.to_lowercase();
        if !role.is_empty() {
            return Ok(Some(role));
        }
        let role = self.text(row, ColumnMeaning::LimitedRole)?.to_lowercase();
        match &*role {
            "" => {}
            "user" | "reception" | "receptionist" => return Ok(Some(role)),
            _ => self.remarks.roles.push(row.line.to_string()),
        }
        Ok(None)
    }

    /// Reads the SIP password with what is stored beside it. A block needs no password in its row.
    fn fill_account(&self, row: &Row, fields: &mut PersonFields) -> Result<(), String> {
        use ColumnMeaning::{Blocked, Context, Enabled, Ha1, Login, PublishesForDomain, SipPassword};
        for meaning in [SipPassword, Ha1, Login, PublishesForDomain, Blocked, Enabled] {
            for at in self.header.all(meaning) {
                let text = row.text(at, self.header.names.name(at))?;
                let in_column = |reason| self.in_column(at, reason);
                let has_secret = fields.sip_password.is_some() || fields.ha1.is_some();
                match (meaning, text) {
                    // FusionPBX writes false as an empty cell.
                    (Enabled, "") if self.header.first(Context).is_some() => fields.is_blocked = Some(true),
                    (_, "") => {}
                    (SipPassword, _) => fields.sip_password = Some(text.to_owned()),
                    (Ha1, _) => fields.ha1 = Some(text.to_owned()),
                    (Login | PublishesForDomain, _) if !has_secret => {}
                    (Login, _) => fields.login = Some(number(text).map_err(in_column)?.to_owned()),
                    (PublishesForDomain, _) => {
                        fields.publishes_for_domain = Some(flag(text).map_err(in_column)?)
                    }
                    _ => {
                        let is_blocked = flag(text).map_err(in_column)? != (meaning == Enabled);
                        fields.is_blocked = Some(is_blocked || fields.is_blocked());
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the cell of the first column with a meaning; empty if there is no such column.
    fn text(&self, row: &Row, meaning: ColumnMeaning) -> Result<String, String> {
        let Some(at) = self.header.first(meaning) else { return Ok(String::new()) };
        let text = row.text(at, self.header.names.name(at))?;
        Ok(if is_placeholder(text) { String::new() } else { unguarded(text) })
    }

    fn in_column(&self, at: usize, reason: String) -> String {
        format!("`{}` {reason}", self.header.names.name(at))
    }
}

impl Remarks {
    pub fn warnings(self) -> Vec<Reason> {
        let of_lines = [
            (reasons::lines_odd_cells(), self.further_odd_cells),
            (reasons::lines_header(), self.heads),
            (reasons::lines_devices(), self.devices),
            (reasons::lines_totals(), self.totals),
            (reasons::lines_shared_phone(), self.shared_phones),
            (reasons::lines_no_number(), self.odd_extensions),
            (reasons::lines_roles(), self.roles),
        ];
        let of_cells = self.odd_cells.into_iter().map(Reason::from);
        of_cells.chain(of_lines.into_iter().filter_map(warning_about)).collect()
    }

    /// Returns the value of a cell, or adds the warning about the cell.
    fn unless_odd<T>(&mut self, row: &Row, cell: Result<Option<T>, String>) -> Option<T> {
        cell.inspect_err(|reason| self.add_odd_cell(row, reason)).unwrap_or_default()
    }

    fn add_odd_cell(&mut self, row: &Row, reason: &str) {
        if self.odd_cells.len() < MAX_ODD_CELLS {
            self.odd_cells.push(format!(
                "a cell in line {} is left out: {}",
                row.line,
                shortened(reason, MAX_REASON)
            ));
        } else {
            self.further_odd_cells.push(row.line.to_string());
        }
    }
}

/// Returns the items of a cell with aliases. The directory reads each item.
fn aliases_in(row: &Row, column: usize) -> Result<Vec<String>, String> {
    let Some(cell) = row.cells.get(&column) else { return Ok(Vec::new()) };
    let text = plain(cell.as_ref().map_err(ToString::to_string)?);
    // A decimal comma is no separator.
    if without_decimals(text) != text {
        return Ok(vec![without_decimals(text).to_owned()]);
    }
    let of_cell = cell::damage(text).filter(|_| !text.contains(char::is_control));
    let mut aliases = Vec::new();
    for item in text.trim_matches(['[', ']']).split([',', ';', '\r', '\n']) {
        let item = with_ascii_digits(&unguarded(item.trim().trim_matches('"')));
        if let Some(damage) = of_cell.or(cell::damage(&item)) {
            return Err(damage.to_owned());
        }
        if is_placeholder(&item) {
            continue;
        }
        let is_doubtful = item.starts_with(notation::is_dash) || item.contains(['/', '(']);
        if is_doubtful && notation::normalise_number(&item).is_some() {
            aliases.push(telephone_number(&item)?);
        } else {
            aliases.push(number(&item)?.to_owned());
        }
    }
    Ok(aliases)
}
