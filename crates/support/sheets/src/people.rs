//! Reads a list of people for an import. A row needs only an address; an empty cell leaves what the directory has.
//!
//! The address is in the column that an accounts file would use, or else in the first of [`USER`], [`EXTENSION`], `address` and
//! `number`. An address book (Outlook, Entra) has none of these: there it is the business phone, or else the mail address.
//!
//! A PBX has roles of its own, and in a staff list a role may be a job title. See [`RoleTrust`].

use std::collections::BTreeMap;

use proto::v1::{Addresses, ImportRow, PersonFields};
use settings::Problem;

use crate::cell::{self, flag, number, plain, typed_user, with_ascii_digits};
use crate::columns::{self, Columns};
use crate::content::Content;
use crate::csv_file::SEPARATORS;
use crate::holder::{HolderColumns, HolderField, VOICEMAIL_EMAIL, is_placeholder, unguarded};
use crate::table::{Header, Names, Row, warning};

/// The rows of one file.
const MAX_ROWS: usize = 200_000;
const NO_NAMES: &str = "no row names a column with the address or the extension: begin with one such as extension,name,department,email";

const USER: [&str; 6] = ["uri", "sipuri", "sipaddress", "user", "sipuser", "username"];
const EXTENSION: [&str; 9] = [
    "extension",
    "extensionnumber",
    "ext",
    "extn",
    "phoneextension",
    "nebenstelle",
    "durchwahl",
    "dw",
    "ipphone",
];
const PHONE: [&str; 11] = [
    "businessphone",
    "businessphones",
    "telephonenumber",
    "officephone",
    "workphone",
    "telefongeschäftlich",
    "phone",
    "phonenumber",
    "telephone",
    "telefon",
    "rufnummer",
];
const ALIASES: [&str; 12] = [
    "addresses",
    "furtheraddresses",
    "furthernumbers",
    "othernumbers",
    "numbers",
    "numberalias",
    "alias",
    "aliases",
    "directnumber",
    "directdial",
    "ddi",
    "weiterenummern",
];
/// Columns that only the export of a PBX or of an address book has.
const FOREIGN: [&str; 14] = [
    "tech",
    "technology",
    "secret",
    "authid",
    "authpassword",
    "sipiaxpassword",
    "outboundcallerid",
    "outboundcid",
    "vmenable",
    "usercontext",
    "effectivecalleridname",
    "useruuid",
    "userprincipalname",
    "emaildisplayname",
];
/// The keys of an accounts file that the directory stores with a SIP password.
const ACCOUNT: [&str; 4] = ["password", "ha1", "login", "publishes_for_domain"];
/// Those that also change an account whose password the row lacks.
const BLOCKS: [&str; 3] = ["blocked", "enabled", "disabled"];

#[derive(Debug, Default)]
pub struct PeopleSheet {
    pub rows: Vec<ImportRow>,
    /// What was passed over, and possible mistakes.
    pub warnings: Vec<String>,
}

/// The name of a column whose cells are taken as they are, and the function that sets its field.
pub type TextColumn = (&'static str, fn(&mut PersonFields, String));

/// Why no row of a file can be read: the reason and the remedy.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{}{}", .0.line().map(|line| format!("line {line}: ")).unwrap_or_default(), .0)]
pub struct BadSheet(#[from] Problem);

/// The positions of the columns, from 0.
struct PeopleColumns {
    names: Names,
    main: MainAddress,
    domain: Option<usize>,
    /// As in [`Columns`].
    context: Option<usize>,
    aliases: Vec<usize>,
    role: Option<(usize, RoleTrust)>,
    /// Each with one of [`ACCOUNT`] or [`BLOCKS`].
    account: Vec<(usize, &'static str)>,
    holder: HolderColumns,
    texts: Vec<(usize, TextColumn)>,
}

#[derive(Clone, Copy)]
enum MainAddress {
    Column(usize),
    /// The business phone, if the sheet has that column and the cell is filled; else the mail address.
    AddressBook(Option<usize>),
}

/// What a column of roles may grant. The column `role` of an export is not read at all.
#[derive(Clone, Copy, PartialEq)]
enum RoleTrust {
    /// The column is `vedette_role`, or it is `role` and the main address is under `address`, `uri` or `user`.
    Full,
    /// Only `user` and `reception` are read.
    WithoutAdministrator,
}

/// The lines about which there is a warning.
#[derive(Default)]
struct Remarks {
    heads: Vec<String>,
    without_address: Vec<String>,
    shared_phones: Vec<String>,
    odd_extensions: Vec<String>,
    roles: Vec<String>,
}

/// Reads a CSV or xlsx file. `domain` is that of the rows that name none. Blocks for a second or more on a large file.
pub fn people(bytes: &[u8], domain: Option<&str>, texts: &[TextColumn]) -> Result<PeopleSheet, BadSheet> {
    let (content, domain) = (Content::of(bytes)?, domain.filter(|domain| !domain.is_empty()));
    // A title such as "Extension" is the header row only if no row has two known names.
    let table = match content.table(|row| PeopleColumns::of(row, 2, texts))? {
        Some(table) => table,
        None => {
            content.table(|row| PeopleColumns::of(row, 1, texts))?.ok_or_else(|| Problem::new(NO_NAMES))?
        }
    };
    let (columns, mut rows, mut remarks) = (table.columns, Vec::new(), Remarks::default());
    let mut mails = BTreeMap::new();
    for (count, row) in table.rows.enumerate() {
        if count == MAX_ROWS {
            return Err(
                Problem::new(format!("the file has more than {MAX_ROWS} rows: import it in parts")).into()
            );
        }
        match row {
            Ok(row) => {
                if let MainAddress::AddressBook(Some(_)) = columns.main {
                    mails.insert(row.line as u32, columns.mail_address(&row, domain).unwrap_or_default());
                }
                rows.extend(columns.import_row(&row, domain, &mut remarks));
            }
            Err(problem) => {
                let line = problem.line().unwrap_or_default() as u32;
                rows.push(ImportRow { line, fields: None, problem: problem.to_string() });
            }
        }
    }
    replace_shared_phones(&mut rows, mails, &mut remarks);
    if rows.is_empty() {
        return Err(Problem::new(
            "the file has no row with an address: write a row for each person below the header row",
        )
        .into());
    }
    let of_lines = [
        ("these lines repeat the header row", remarks.heads),
        (
            "these lines have neither a business phone of their own nor a mail address in the domain, and are passed over",
            remarks.without_address,
        ),
        ("these lines share a business phone, so their address is the mail address", remarks.shared_phones),
        ("the extension on these lines is no number", remarks.odd_extensions),
        (
            "the roles on these lines are passed over; a column `vedette_role` can have user, reception and administrator",
            remarks.roles,
        ),
    ];
    let warnings = content
        .warning()
        .into_iter()
        .chain(columns.warnings())
        .chain(of_lines.into_iter().filter_map(warning));
    Ok(PeopleSheet {
        rows,
        warnings: warnings.chain(table.unread.iter().map(|unread| unread.warning("people"))).collect(),
    })
}

/// In an address book several people have the number of the switchboard. They get their mail addresses, which `mails` has by line.
fn replace_shared_phones(
    rows: &mut Vec<ImportRow>,
    mut mails: BTreeMap<u32, Option<String>>,
    remarks: &mut Remarks,
) {
    let mut counts = BTreeMap::<_, usize>::new();
    for fields in rows.iter().filter(|row| mails.contains_key(&row.line)).flat_map(|row| &row.fields) {
        *counts.entry(fields.address.clone()).or_default() += 1;
    }
    rows.retain_mut(|row| {
        let is_shared =
            |fields: &&mut PersonFields| counts.get(&fields.address).is_some_and(|count| *count > 1);
        let Some(fields) = row.fields.as_mut().filter(is_shared).filter(|_| row.problem.is_empty()) else {
            return true;
        };
        let mail = mails.remove(&row.line).flatten();
        let lines = if mail.is_some() { &mut remarks.shared_phones } else { &mut remarks.without_address };
        lines.push(row.line.to_string());
        mail.map(|mail| fields.address = mail).is_some()
    });
}

impl PeopleColumns {
    /// Returns `None` unless the row names an address, and has at least `min_known` known names.
    fn of(row: &Row, min_known: usize, texts: &[TextColumn]) -> Result<Option<PeopleColumns>, Problem> {
        // With the wrong separator, `user,name` is one cell that reads as `username`.
        if row.cells.len() == 1 && row.cells.values().flatten().any(|name| name.contains(SEPARATORS)) {
            return Ok(None);
        }
        let names = Names::of(row).by_brackets();
        // The `user` and the `password` of FreePBX are for logging in to a shared device.
        let has_device_login = names.has(&["extension"]) && names.has(&["tech"]) && !names.has(&["secret"]);
        let of_accounts = if has_device_login { None } else { Columns::of(row)? };
        let (is_foreign, holder) = (names.has(&FOREIGN), HolderColumns::of_people(&names));
        let user = names.first(&USER).filter(|_| !is_foreign);
        let own =
            user.or_else(|| names.first(&[&EXTENSION[..], &["address", "number", "nummer"], &USER].concat()));
        let main = match of_accounts.as_ref().map(|columns| columns.user).or(own) {
            Some(at) => MainAddress::Column(at),
            None if names.has(&PHONE) || holder.has_email() => MainAddress::AddressBook(names.first(&PHONE)),
            None => return Ok(None),
        };
        let mut account = match (of_accounts, main) {
            (Some(columns), _) => columns.others,
            (None, MainAddress::Column(at)) => columns::others(&names, at, true)?,
            (None, MainAddress::AddressBook(_)) => Vec::new(),
        };
        let has_secret = matches!(account.first(), Some((_, "password" | "ha1"))) && !has_device_login;
        account.retain(|(_, key)| BLOCKS.contains(key) || has_secret && ACCOUNT.contains(key));
        let mut aliases = names.each(&ALIASES);
        // The `DID` of 3CX has patterns of the routes to an extension.
        aliases.extend(names.each(&[&EXTENSION[..], &["did"]].concat()).into_iter().filter(|_| !is_foreign));
        aliases.retain(|at| Some(*at) != main.column());
        let is_own = ["address", "uri", "user"].contains(&main.column().map_or("", |at| names.name(at)));
        let role = match (names.first(&["vedetterole"]), names.first(&["role", "rolle"])) {
            (Some(at), _) => Some((at, RoleTrust::Full)),
            (None, Some(at)) if !is_foreign => {
                Some((at, if is_own { RoleTrust::Full } else { RoleTrust::WithoutAdministrator }))
            }
            (None, _) => None,
        };
        let (domain, context) = (names.only(&["domain", "domain_name"])?, names.first(&["usercontext"]));
        // The fields that accounts have too are known by many names, which `holder` reads.
        let texts = texts.iter().filter(|(key, _)| HolderField::ALL.iter().all(|field| field.key() != *key));
        let texts =
            texts.filter_map(|text| Some((names.first(&[&text.0.replace('_', "")])?, *text))).collect();
        let columns = PeopleColumns { names, main, domain, context, aliases, role, account, holder, texts };
        Ok((columns.used().len() >= min_known).then_some(columns))
    }

    fn used(&self) -> Vec<usize> {
        let single = [self.main.column(), self.domain, self.context, self.role.map(|(at, _)| at)];
        let account = self.account.iter().map(|(at, _)| *at);
        single
            .into_iter()
            .flatten()
            .chain(self.aliases.iter().copied())
            .chain(account)
            .chain(self.holder.used())
            .chain(self.texts.iter().map(|(at, _)| *at))
            .collect()
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings =
            Vec::from_iter(warning(("these columns are not read", self.names.except(&self.used()))));
        if let MainAddress::AddressBook(phone) = self.main {
            let phone = phone
                .map(|at| format!("the number in `{}`, or else ", self.names.name(at)))
                .unwrap_or_default();
            warnings.push(format!("the file has no column `extension` or `address`, so the address of a person is {phone}the mail address"));
        }
        if self.role.is_none() && self.names.has(&["role"]) {
            warnings.push("the column `role` has the roles of another system, and is not read: name it `vedette_role` to use it".to_owned());
        }
        if let Some(at) = self.names.first(&VOICEMAIL_EMAIL) {
            warnings.push(format!(
                "mail addresses are also read from `{}`, and a person can log in by a mail address: check that each is the person's own",
                self.names.name(at)
            ));
        }
        warnings
    }

    /// Returns `None` for a row that is passed over.
    fn import_row(&self, row: &Row, domain: Option<&str>, remarks: &mut Remarks) -> Option<ImportRow> {
        if self.is_head(row) {
            remarks.heads.push(row.line.to_string());
            return None;
        }
        let mut fields = PersonFields::default();
        let problem = match self.address(row, domain) {
            Ok(None) => {
                remarks.without_address.push(row.line.to_string());
                return None;
            }
            Ok(Some(address)) => {
                let is_extension =
                    self.main.column().is_some_and(|at| self.names.each(&EXTENSION).contains(&at));
                let user = address.trim_start_matches("sip:").split('@').next().unwrap_or_default();
                if is_extension && user.starts_with(char::is_alphabetic) {
                    remarks.odd_extensions.push(row.line.to_string());
                }
                fields.address = address;
                self.fill(row, &mut fields, remarks).err()
            }
            Err(problem) => {
                fields.name = self.holder.read(row, HolderField::Name).unwrap_or_default();
                Some(problem)
            }
        };
        Some(ImportRow { line: row.line as u32, fields: Some(fields), problem: problem.unwrap_or_default() })
    }

    fn is_head(&self, row: &Row) -> bool {
        row.cells.len() > 1
            && row.cells.iter().all(|(at, cell)| cell.as_ref().is_ok_and(|text| self.names.is(*at, text)))
    }

    /// Returns `None` for an entry of an address book that has no address here.
    fn address(&self, row: &Row, default_domain: Option<&str>) -> Result<Option<String>, String> {
        let (own_domain, context) = (self.cell(row, self.domain)?, self.cell(row, self.context)?);
        let name = self.main.column().map_or("email", |at| self.names.name(at));
        let in_column = |reason| format!("`{name}` {reason}");
        let user = match (self.main, self.cell(row, self.main.column())?) {
            (MainAddress::Column(_), "") => {
                return Err(format!("`{name}` is empty: fill the cell or remove the row"));
            }
            // The user of an account may have any name.
            (MainAddress::Column(_), text)
                if USER.contains(&name) && self.account.iter().any(|(_, key)| ACCOUNT.contains(key)) =>
            {
                cell::user(text).map_err(in_column)?
            }
            (MainAddress::Column(_), text) => typed_user(text).map_err(in_column)?,
            (MainAddress::AddressBook(_), "" | "[]") => return self.mail_address(row, default_domain),
            (MainAddress::AddressBook(_), text) => {
                business_phone(&with_ascii_digits(text)).map_err(in_column)?
            }
        };
        let domain = match own_domain {
            "" if user.contains('@') => "",
            "" => {
                default_domain.or(Some(context).filter(|context| context.contains('.'))).ok_or_else(|| {
                    format!(
                        "{user:?} has no domain: choose the domain of the import, or add a column `domain`"
                    )
                })?
            }
            domain => domain,
        };
        cell::address(&user, domain).map(Some)
    }

    /// Returns the mail address as the main address; `None` if it is in another domain.
    fn mail_address(&self, row: &Row, default_domain: Option<&str>) -> Result<Option<String>, String> {
        let is_here = |email: &String| {
            let of_email = email.rsplit('@').next().unwrap_or_default();
            default_domain.is_none_or(|domain| domain.eq_ignore_ascii_case(of_email))
        };
        let email = self.holder.read(row, HolderField::Email)?.filter(is_here);
        email.map(|email| cell::address(&email.to_lowercase(), self.cell(row, self.domain)?)).transpose()
    }

    fn fill(&self, row: &Row, fields: &mut PersonFields, remarks: &mut Remarks) -> Result<(), String> {
        fields.name = self.holder.read(row, HolderField::Name)?;
        fields.department = self.holder.read(row, HolderField::Department)?;
        fields.email = self.holder.read(row, HolderField::Email)?;
        fields.supplier_id = self.holder.read(row, HolderField::PersonId)?;
        for &(at, (_, set)) in &self.texts {
            let text = self.cell(row, Some(at))?;
            if !text.is_empty() {
                set(fields, text.to_owned());
            }
        }
        let mut addresses = Vec::new();
        for &at in &self.aliases {
            addresses
                .extend(aliases(row, at).map_err(|reason| format!("`{}` {reason}", self.names.name(at)))?);
        }
        fields.addresses = (!addresses.is_empty()).then_some(Addresses { addresses });
        if let Some((at, trust)) = self.role {
            let role = self.cell(row, Some(at))?.to_lowercase();
            match &*role {
                "" => {}
                "user" | "reception" | "receptionist" => fields.role = Some(role),
                _ if trust == RoleTrust::Full => fields.role = Some(role),
                _ => remarks.roles.push(row.line.to_string()),
            }
        }
        self.fill_account(row, fields)
    }

    fn fill_account(&self, row: &Row, fields: &mut PersonFields) -> Result<(), String> {
        for &(at, key) in &self.account {
            let (text, in_column) = (row.text(at, key)?, |reason| format!("`{key}` {reason}"));
            let has_secret = fields.sip_password.is_some() || fields.ha1.is_some();
            match (key, text) {
                ("password" | "ha1", "") => {}
                ("password", _) => fields.sip_password = Some(text.to_owned()),
                ("ha1", _) => fields.ha1 = Some(text.to_owned()),
                _ if !has_secret && !BLOCKS.contains(&key) => {}
                // PHP writes false as an empty cell.
                ("enabled", "") if self.context.is_some() => fields.is_blocked = Some(true),
                (_, "") => {}
                ("login", _) => fields.login = Some(number(text).map_err(in_column)?.to_owned()),
                ("publishes_for_domain", _) => {
                    fields.publishes_for_domain = Some(flag(text).map_err(in_column)?)
                }
                _ => {
                    let is_blocked = flag(text).map_err(in_column)? != (key == "enabled");
                    fields.is_blocked = Some(is_blocked || fields.is_blocked());
                }
            }
        }
        Ok(())
    }

    fn cell<'r>(&self, row: &'r Row, column: Option<usize>) -> Result<&'r str, String> {
        let Some(at) = column else { return Ok("") };
        row.text(at, self.names.name(at)).map(|text| if is_placeholder(text) { "" } else { unguarded(text) })
    }
}

impl MainAddress {
    fn column(self) -> Option<usize> {
        match self {
            MainAddress::Column(at) => Some(at),
            MainAddress::AddressBook(phone) => phone,
        }
    }
}

impl Header for PeopleColumns {
    /// A row with fewer cells than names may have another separator, or lack a cell in the middle.
    fn needed(&self) -> usize {
        1 + self.main.column().unwrap_or(0).max(self.domain.unwrap_or(0))
    }
}

/// Returns the extension of `+43 1 234 x101`, and else the number.
fn business_phone(cell: &str) -> Result<String, String> {
    // Microsoft Graph has a list of one number.
    let text = cell.trim_matches(['[', ']', '"']).to_lowercase();
    let extension =
        ["ext=", "ext.", "ext", "x", "dw"].iter().find_map(|mark| Some(text.rsplit_once(mark)?.1));
    notation::normalise_number(number(extension.unwrap_or(&text).trim_start_matches("tel:").trim())?)
        .ok_or_else(|| {
            format!("holds {cell:?}, which is not one telephone number: write it as 101 or +43 1 2345")
        })
}

/// Returns the items of a cell with aliases. The directory reads each item.
fn aliases(row: &Row, column: usize) -> Result<Vec<String>, String> {
    let text = match row.cells.get(&column) {
        Some(cell) => plain(cell.as_ref().map_err(ToString::to_string)?),
        None => "",
    };
    let items = text.trim_matches(['[', ']']).split([',', ';', '\r', '\n']);
    let items =
        items.map(|item| unguarded(item.trim().trim_matches('"'))).filter(|item| !is_placeholder(item));
    // A decimal comma is no separator.
    if cell::without_decimals(text) != text {
        return Ok(vec![cell::without_decimals(text).to_owned()]);
    }
    let read =
        |item| match cell::damage(text).filter(|_| !text.contains(char::is_control)).or(cell::damage(item)) {
            Some(damage) => Err(damage.to_owned()),
            None => number(&with_ascii_digits(item)).map(str::to_owned),
        };
    items.map(read).collect()
}

#[cfg(test)]
mod tests;
