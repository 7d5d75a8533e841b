//! Reads the rows of all sources into one form, with the values by which a row is matched.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::BadChangeKind::Invalid;
use catalogue::succession::{SCIM, UNNAMED};
use catalogue::{BadChange, Editor, PeopleQuery, covers, domain_of, email, text};
use proto::v1::{ImportRow, Person, PersonFields, RowChoice, RowStanding, SupplierRecord, WaitingRow};

use super::{ImportOptions, Importer, RowSource, extensions_in, limited};

/// The characters of the name of a file's supplier that count.
const MAX_SUPPLIER: usize = 32;
/// The bytes of the user name and the attributes of SCIM.
const MAX_RECORD: usize = 8 * 1024;

#[derive(Default)]
pub(super) struct Row {
    pub line: u32,
    /// Without the id. The name, the department and the mail address have their stored forms.
    pub fields: PersonFields,
    /// A key; empty if the row has no readable address.
    pub address: String,
    pub other_address: String,
    /// The number that a colleague keeps, if the row has taken `other_address` for that reason.
    pub shared_number: Option<String>,
    /// The row is matched in the tenant of this domain.
    pub domain: String,
    pub record: SupplierRecord,
    /// Another row of the tenant has the same id.
    pub shares_id: bool,
    pub shares_mail: bool,
    pub is_extension: bool,
    /// The row is an account of billing or the accounts file.
    pub is_account: bool,
    pub standing: RowStanding,
    pub choice: RowChoice,
    /// The row has both decisions: its person is the same, and succeeds the holder of the new address.
    pub replaces_holder: bool,
    pub person_id: u64,
    pub is_removal: bool,
    pub matched: Option<Match>,
    /// The matched person stays at the address without a doubt, as in most rows, and need not be decoded again for the outcome.
    pub is_plain: bool,
    /// The matched person has another name or no name, and no id proves the match.
    pub has_other_name: bool,
    /// The question is about a person at another address, so its answer does not apply to the holder of the row's address.
    pub asks_about_other: bool,
    /// The row's person would move to the address of a holder who has no row.
    pub displaces: bool,
    /// As in `WaitingRow`.
    pub needs_list: bool,
    pub outcome: Outcome,
    /// The name of the person about whom the row is decided or can be decided; empty if no decision has an effect.
    pub holder: String,
    pub erases: bool,
}

#[derive(Clone)]
pub(super) struct Match {
    /// The main address; for a row that moves the person, the address before the move.
    pub address: String,
    pub by: MatchedBy,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum MatchedBy {
    Id,
    Mail,
    Address,
    /// Only proposes a person for a decision.
    Proposal,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Outcome {
    #[default]
    Open,
    Adds,
    Describes,
    /// Describes the person, who moves to the address of the row.
    Moves,
    /// Describes the person, who loses the role and the log-in.
    Resets,
    /// The address is an alias of the person.
    Alias,
    /// The account is disabled or a guest.
    Inactive,
    PassedOver,
    Waits(String),
    Skipped(String),
    Unreadable(String),
    Refused(BadChange),
}

impl Row {
    /// Returns the main address that the matched person has after the import.
    pub fn main(&self) -> Option<&str> {
        match self.outcome {
            Outcome::Moves => Some(self.address.as_str()),
            _ => self.matched.as_ref().map(|matched| matched.address.as_str()),
        }
    }

    pub fn describes(&self) -> bool {
        matches!(self.outcome, Outcome::Describes | Outcome::Moves | Outcome::Resets)
    }

    /// Returns whether the row brings a hidden person back. SCIM also sends changes of leavers, so only their activation counts.
    pub fn shows_person(&self) -> bool {
        self.person_id == 0 || self.fields.is_blocked == Some(false)
    }

    pub fn is_matched_by(&self, by: MatchedBy) -> bool {
        self.matched.as_ref().is_some_and(|matched| matched.by == by)
    }

    /// Returns the value for `Person.confirmed_rows`.
    pub fn fingerprint(&self) -> u64 {
        let texts = [self.address.as_str(), self.fields.name(), self.fields.email()];
        placement::hash(texts.join("\n").as_bytes())
    }

    pub fn to_waiting(&self) -> WaitingRow {
        WaitingRow {
            name: self.fields.name().to_owned(),
            department: self.fields.department().to_owned(),
            email: self.fields.email().to_owned(),
            record: Some(self.record.clone()),
            needs_list: self.needs_list,
        }
    }

    /// Reads the address, and gives the texts their stored forms.
    fn normalise(&mut self, editor: Editor<'_>) -> Result<(), BadChange> {
        if !self.fields.address.is_empty() {
            self.address = editor.address(&self.fields.address)?.to_string();
            self.domain = domain_of(&self.address).to_owned();
        }
        self.record.id = text("person id", &self.record.id)?;
        if self.record.supplier != SCIM && !notation::is_id(&self.record.id) {
            self.record.id.clear();
        }
        if let Some(typed) = &mut self.fields.email {
            *typed = email("mail address", typed)?;
        }
        for (what, typed) in [("name", &mut self.fields.name), ("department", &mut self.fields.department)] {
            if let Some(typed) = typed {
                *typed = text(what, typed)?;
            }
        }
        if self.record.user_name.len() + self.record.attributes.len() > MAX_RECORD {
            return Err(
                Invalid.because(format!("the attributes have more than {MAX_RECORD} bytes"), "send fewer")
            );
        }
        Ok(())
    }
}

impl MatchedBy {
    pub fn name(self) -> &'static str {
        match self {
            MatchedBy::Id => "id",
            MatchedBy::Mail => "mail address",
            MatchedBy::Address => "address",
            MatchedBy::Proposal => "",
        }
    }
}

impl Importer<'_> {
    /// Returns the stored rows that wait for a decision, in one domain or, if `domain` is empty, in all covered domains.
    pub fn waiting_rows(&self, domain: &str) -> Vec<ImportRow> {
        let is_meant =
            |own: &&String| covers(self.editor.rights, own) && (domain.is_empty() || *own == domain);
        let domains: Vec<_> = self.editor.tenancy.domains().iter().filter(is_meant).cloned().collect();
        let query = PeopleQuery { domains: &domains, has_hidden: true, ..PeopleQuery::default() };
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let mut rows = Vec::new();
        for found in self.editor.tenancy.catalogue.find(query) {
            let Person { address, billing_tenant, waiting: Some(waiting), erasure: 0, .. } = found.person()
            else {
                continue;
            };
            let fields = PersonFields {
                address,
                name: given(waiting.name),
                department: given(waiting.department),
                email: given(waiting.email),
                billing_tenant: given(billing_tenant),
                ..PersonFields::default()
            };
            let line = rows.len() as u32 + 1;
            rows.push(ImportRow {
                line,
                fields: Some(fields),
                record: waiting.record,
                is_extension: true,
                ..ImportRow::default()
            });
        }
        rows
    }
}

/// Returns the rows. The outcome of a row stays open if it depends on the people.
pub(super) fn read(
    editor: Editor<'_>,
    typed: Vec<ImportRow>,
    options: &ImportOptions,
    warnings: &mut Vec<String>,
) -> Vec<Row> {
    let supplier = supplier_of(editor, options);
    let mut rows = Vec::with_capacity(typed.len());
    for typed in typed {
        let standing = typed.standing();
        let mut fields = typed.fields.unwrap_or_default();
        let id = fields.supplier_id.take();
        let record = match (options.source, typed.record) {
            (RowSource::Waiting, Some(record)) => record,
            (RowSource::Scim, Some(record)) => SupplierRecord { supplier: supplier.clone(), ..record },
            _ => SupplierRecord {
                supplier: supplier.clone(),
                id: id.unwrap_or_default(),
                ..SupplierRecord::default()
            },
        };
        let mut row = Row {
            line: typed.line,
            fields,
            other_address: typed.other_address,
            domain: options.domain.clone(),
            is_account: record.supplier == UNNAMED && !editor.has_accounts,
            record,
            is_extension: typed.is_extension || options.is_by_address_only,
            standing,
            person_id: typed.person,
            is_removal: typed.is_removal,
            ..Row::default()
        };
        row.outcome = match row.normalise(editor) {
            _ if standing != RowStanding::Active => Outcome::Inactive,
            _ if !typed.problem.is_empty() => Outcome::Unreadable(typed.problem),
            Err(bad) => Outcome::Refused(bad),
            Ok(()) => Outcome::Open,
        };
        rows.push(row);
    }
    warnings.extend(limited(add_decisions(&mut rows, options), "of decisions are not found"));
    refuse_repeated_extensions(&mut rows);
    rows
}

fn supplier_of(editor: Editor<'_>, options: &ImportOptions) -> String {
    let has_one_id = ["", ImportOptions::OWN_SUPPLIER].contains(&options.supplier.as_str());
    match options.source {
        RowSource::Scim => SCIM.to_owned(),
        RowSource::Pbx => "pbx".to_owned(),
        // Beside billing, a file must not write billing's id: another id erases the person.
        RowSource::File if !(editor.has_accounts && has_one_id) => {
            "file:".chars().chain(options.supplier.chars().take(MAX_SUPPLIER)).collect()
        }
        _ => UNNAMED.to_owned(),
    }
}

/// Returns a warning for each decision that does not name exactly one row.
fn add_decisions(rows: &mut [Row], options: &ImportOptions) -> Vec<String> {
    if options.decisions.is_empty() {
        return Vec::new();
    }
    let mut places = BTreeMap::<String, BTreeSet<usize>>::new();
    for (place, row) in rows.iter().enumerate() {
        places.entry(format!("line {}", row.line)).or_default().insert(place);
        if let Some((user, _)) = row.address.rsplit_once('@').filter(|_| row.outcome != Outcome::Inactive) {
            places.entry(user.to_owned()).or_default().insert(place);
            places.entry(row.address.clone()).or_default().insert(place);
        }
    }
    // The preview shows a direct number as the extension at its end.
    let unknown: BTreeSet<_> = options
        .decisions
        .iter()
        .map(|decision| decision.address.as_str())
        .filter(|name| !places.contains_key(*name))
        .collect();
    for (place, row) in
        rows.iter().enumerate().filter(|(_, row)| !row.is_extension && row.outcome == Outcome::Open)
    {
        for end in extensions_in(&row.address).filter(|end| unknown.contains(end)) {
            places.entry(end.to_owned()).or_default().insert(place);
        }
    }
    let mut warnings = Vec::new();
    for decision in &options.decisions {
        let name = match decision.line {
            0 => decision.address.trim().trim_start_matches("sip:").to_owned(),
            line => format!("line {line}"),
        };
        let Some(&place) = places.get(&name).filter(|places| places.len() == 1).and_then(BTreeSet::first)
        else {
            warnings.push(format!(
                "the decision for {name} has no effect, because it names no row or several rows"
            ));
            continue;
        };
        let row = &mut rows[place];
        let choices = [row.choice, decision.choice()];
        row.replaces_holder |=
            choices.contains(&RowChoice::SamePerson) && choices.contains(&RowChoice::Successor);
        row.choice = if row.replaces_holder { RowChoice::SamePerson } else { decision.choice() };
        if decision.choice() == RowChoice::PassOver {
            row.outcome = Outcome::PassedOver;
        }
    }
    warnings
}

fn refuse_repeated_extensions(rows: &mut [Row]) {
    let mut lines = BTreeMap::new();
    for Row { line, address, is_extension, outcome, .. } in rows {
        if *is_extension
            && *outcome == Outcome::Open
            && !address.is_empty()
            && let Some(other) = lines.insert((placement::hash(address.as_bytes()), address.as_str()), *line)
        {
            *outcome = Outcome::Refused(repeated(address, other));
        }
    }
}

pub(super) fn repeated(address: &str, other_line: u32) -> BadChange {
    Invalid.because(format!("{address} is in line {other_line} too"), "keep one")
}
