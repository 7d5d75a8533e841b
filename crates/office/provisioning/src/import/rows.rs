//! Reads the rows of all sources into one form, with the values by which a row is matched.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::BadChangeKind::Invalid;
use catalogue::succession::{ENTRA, SCIM, UNNAMED, has_number};
use catalogue::{BadChange, Editor, domain_of, email, text};
use proto::v1::{
    ImportRow, Person, PersonFields, RowChoice, RowStanding, SourceKind, StoredQuestion, SupplierRecord,
};

use super::stored_rows::{self, StoredRow};
use super::{ImportOptions, RowSource, extensions_in, limited};

/// The supplier of a PBX's export that has no ids, and no mail addresses but those to which voicemail is sent.
pub(super) const VOICEMAIL: &str = "file:voicemail";
pub(super) const PBX: &str = "pbx";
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
    /// The address for a new person who has no number of his or her own. A key, or empty.
    pub other_address: String,
    /// The row is matched in the tenant of this domain.
    pub domain: String,
    /// Its `resource_id` is 0 unless SCIM changes a known user.
    pub record: SupplierRecord,
    pub kind: SourceKind,
    pub is_extension: bool,
    pub standing: RowStanding,
    pub is_removal: bool,
    pub answers: Answers,
    /// Of a row that comes without its list.
    pub stored: Option<Box<StoredRow>>,
    /// The id of the person whom the row may add.
    pub new_id: u64,

    // The matcher sets the following fields.
    /// Another row of the tenant has the same id.
    pub shares_id: bool,
    pub shares_mail: bool,
    /// The ids that level 3 has stored without their supplier are those of the row's list.
    pub has_ids_of_level_3: bool,
    /// The person with the row's id, mail address or address.
    pub guess: Option<Match>,
    /// The guessed person is present, and has the row's address, name and mail address.
    pub is_plain: bool,
    /// A person who has the row's name and no row.
    pub namesake: Option<Match>,
    pub name_counts: bool,
    pub matched: Option<Match>,
    /// Stays when it is answered.
    pub question: Option<Box<Question>>,
    /// The matches that the answer has rejected.
    pub denied: Vec<Person>,
    /// The entry that had the row's address.
    pub predecessor: Option<Box<(Person, Fate)>>,
    /// The address of the row, if its holder keeps it and the row is applied all the same.
    pub unapplied: Option<String>,
    /// As in `WaitingRow`.
    pub needs_list: bool,
    pub outcome: Outcome,
}

/// What the administrator has answered for a row.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Answers {
    pub is_same: bool,
    pub is_different: bool,
    /// As `is_different`, and the holder of the address is erased. With `is_same` it is only about the holder.
    pub erases: bool,
}

#[derive(Clone)]
pub(super) struct Match {
    /// The main address; for a row that moves the person, the address before the move.
    pub address: String,
    pub id: u64,
    pub has_number: bool,
    pub by: MatchedBy,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum MatchedBy {
    Id,
    Mail,
    Name,
    Address,
}

/// Whether a row is this person.
pub(super) struct Question {
    pub person: Person,
    pub event: Event,
    /// The name of a third person, who has the row's address.
    pub holder: String,
}

/// Why a question is asked.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Event {
    ReturnsRenamed,
    RenamedAfterReturn,
    NewId,
    /// The row has no id that proves its match, and changes too much.
    Uncertain,
    /// The number of the person comes with another name.
    NewName,
    /// The row is certainly another person, and has the number of this person.
    NumberInUse,
}

/// What becomes of an entry whose address a row takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fate {
    /// The person moves to an address without a number.
    Unseated,
    Merged,
    Erased,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Outcome {
    #[default]
    Open,
    Adds,
    Describes,
    /// Describes the person, who moves to the address of the row.
    Moves,
    /// The address is an alias of the person.
    Alias,
    /// The account is disabled or a guest.
    Inactive,
    PassedOver,
    Waits(Wait),
    Skipped(Skip),
    Unreadable(String),
    Refused(BadChange),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Wait {
    Answer,
    /// The holder of the address has another row, and does not move yet.
    Holder {
        name: String,
        refusal: Option<BadChange>,
    },
    Confirmation,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Skip {
    NoNumber,
    /// The row has no number, and a name that several rows or people have.
    Namesake,
    /// Another person has the number, and the row has only a name that is not unique.
    Ambiguous,
    /// The person has left according to a source that counts more.
    HasLeft,
    /// The person of a stored row is gone.
    Outdated,
    CannotMove(BadChange),
}

impl Row {
    /// Returns the main address that the matched person has after the import.
    pub fn main(&self) -> Option<&str> {
        match self.outcome {
            Outcome::Moves => Some(self.address.as_str()),
            _ => self.matched.as_ref().map(|matched| matched.address.as_str()),
        }
    }

    pub fn sent_address(&self) -> &str {
        self.unapplied.as_ref().unwrap_or(&self.address)
    }

    pub fn has_number(&self) -> bool {
        !self.sent_address().is_empty() && self.sent_address() != self.other_address
    }

    pub fn describes(&self) -> bool {
        matches!(self.outcome, Outcome::Describes | Outcome::Moves)
    }

    pub fn takes_address(&self) -> bool {
        matches!(self.outcome, Outcome::Adds | Outcome::Moves)
    }

    /// Returns whether the row moves a person who has a number already.
    pub fn leaves_number(&self) -> bool {
        self.outcome == Outcome::Moves && self.matched.as_ref().is_some_and(|matched| matched.has_number)
    }

    /// Returns whether the row moves or erases a person without an administrator's answer.
    pub fn displaces_unasked(&self) -> bool {
        self.question.is_none() && (self.leaves_number() || self.fate() == Some(Fate::Erased))
    }

    pub fn fate(&self) -> Option<Fate> {
        self.predecessor.as_deref().map(|(_, fate)| *fate)
    }

    pub fn is_answered(&self) -> bool {
        self.question.is_some() && self.answers != Answers::default()
    }

    /// Returns whether the row, or only its number, waits.
    pub fn waits(&self) -> bool {
        matches!(self.outcome, Outcome::Waits(_))
            || self.unapplied.is_some() && self.question.is_some() && !self.is_answered()
    }

    /// Returns whether the row is an account of billing or the accounts file.
    pub fn is_account(&self) -> bool {
        self.kind == SourceKind::Accounts
    }

    /// Returns whether the row has a role above that of a user.
    pub fn gives_role(&self) -> bool {
        !["", "user"].contains(&self.fields.role())
    }

    pub fn is_scim(&self) -> bool {
        self.record.supplier == SCIM
    }

    /// Returns whether SCIM sends a known user who is inactive or deleted.
    pub fn deactivates(&self) -> bool {
        self.record.resource_id != 0 && (self.fields.is_blocked() || self.is_removal)
    }

    /// Returns whether the person is blocked until the answer: SCIM has ended the leaver's block, and the user may be a newcomer.
    pub fn blocks_while_waiting(&self) -> bool {
        self.is_scim()
            && self.question.as_ref().is_some_and(|question| question.event == Event::RenamedAfterReturn)
    }

    pub fn is_matched_by(&self, by: MatchedBy) -> bool {
        self.matched.as_ref().is_some_and(|matched| matched.by == by)
    }

    pub fn stored_question(&self) -> Option<&StoredQuestion> {
        self.stored.as_ref()?.row.question.as_ref()
    }

    /// Returns whether a user of SCIM matches no person, and waits only because of the work number.
    pub fn is_new_user_at_work_number(&self) -> bool {
        self.has_work_number() && self.stored_question().is_some_and(|question| question.person == 0)
    }

    /// Level 4 has not stored why a row waits, so such a row always needs an answer.
    pub fn is_of_level_4(&self) -> bool {
        self.stored.is_some() && self.stored_question().is_none()
    }

    /// Reads the address, and gives the texts their stored forms.
    fn normalise(&mut self, editor: Editor<'_>) -> Result<(), BadChange> {
        if !self.fields.address.is_empty() {
            self.address = editor.address(&self.fields.address)?.to_string();
            self.domain = domain_of(&self.address).to_owned();
        }
        if !self.other_address.is_empty() {
            self.other_address =
                editor.address(&self.other_address).map(|key| key.to_string()).unwrap_or_default();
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

impl Answers {
    /// Returns whether the row is not the person whom it matches.
    pub fn denies(self) -> bool {
        !self.is_same && (self.is_different || self.erases)
    }
}

impl Match {
    pub fn of(person: &Person, by: MatchedBy) -> Match {
        Match { address: person.address.clone(), id: person.id, has_number: has_number(person), by }
    }
}

impl Question {
    pub fn about(person: &Person, event: Event) -> Box<Question> {
        Box::new(Question { person: person.clone(), event, holder: String::new() })
    }
}

impl MatchedBy {
    pub fn name(self) -> &'static str {
        match self {
            MatchedBy::Id => "id",
            MatchedBy::Mail => "mail address",
            MatchedBy::Name => "name",
            MatchedBy::Address => "address",
        }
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
    let mut rows = stored_rows::to_plan(editor, &typed, options);
    rows.reserve(typed.len());
    for typed in typed {
        let standing = typed.standing();
        let mut fields = typed.fields.unwrap_or_default();
        let id = fields.supplier_id.take();
        let record = match typed.record.filter(|_| options.source == RowSource::Scim) {
            Some(record) => record,
            None => SupplierRecord { id: id.unwrap_or_default(), ..SupplierRecord::default() },
        };
        let mut row = Row {
            line: typed.line,
            fields,
            other_address: typed.other_address,
            domain: options.domain.clone(),
            kind: kind_of(editor, &supplier),
            record: SupplierRecord { supplier: supplier.clone(), resource_id: typed.person, ..record },
            is_extension: typed.is_extension || options.is_by_address_only,
            standing,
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
    if options.source != RowSource::Scim {
        refuse_repeated_extensions(&mut rows);
    }
    rows
}

pub(super) fn kind_of(editor: Editor<'_>, supplier: &str) -> SourceKind {
    match supplier {
        SCIM | ENTRA => SourceKind::Provider,
        PBX | VOICEMAIL => SourceKind::Pbx,
        UNNAMED if !editor.has_accounts => SourceKind::Accounts,
        _ => SourceKind::File,
    }
}

pub(super) fn supplier_of(editor: Editor<'_>, options: &ImportOptions) -> String {
    let has_one_id = ["", ImportOptions::OWN_SUPPLIER].contains(&options.supplier.as_str());
    match options.source {
        RowSource::Scim => SCIM.to_owned(),
        RowSource::Pbx => PBX.to_owned(),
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
                "the decision for {name} has no effect, because no row with a question has that address, or several have"
            ));
            continue;
        };
        let row = &mut rows[place];
        match decision.choice() {
            RowChoice::SamePerson => row.answers.is_same = true,
            RowChoice::DifferentPerson => row.answers.is_different = true,
            RowChoice::Successor => row.answers.erases = true,
            // The provider would send the user again, and so repeat the question.
            RowChoice::PassOver if row.is_new_user_at_work_number() => {
                row.address.clone_from(&row.other_address)
            }
            RowChoice::PassOver => row.outcome = Outcome::PassedOver,
            RowChoice::None => {}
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
