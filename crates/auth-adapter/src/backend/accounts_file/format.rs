//! The accounts file: TOML, one `[[account]]` for each account.
//!
//! ```toml
//! [[account]]
//! uri = "sip:alice@lab.test"
//! password = "alicepw"
//!
//! [[account]]
//! uri = "sip:bob@lab.test"
//! ha1 = "58a81adbd40f2b3fc2c1c5e1b2c7b3f2"   # or 64 hex digits of SHA-256; of username:realm:password
//! # All of these may be left out.
//! blocked = true                            # denied whatever it asks [false]
//! approve = "ask"                           # who is not `allowed` to watch bob waits for approval ["everybody"]
//! allowed = ["sip:alice@lab.test"]
//! max_expires = 600                         # seconds [0: as the manager is configured]
//! max_subscriptions = 100                   # at one time [0: no limit]
//! tenant = "acme"                           # whose customer it is [its domain says it]
//! publishes_for_domain = true               # a PBX, which reports the calls of all users of its domain [false]
//! publishes_for = ["sip:boss@lab.test"]     # a secretary or a door phone, which publishes for these users
//! login = "9901"                            # the digest username [the user of `uri`]; an `ha1` is over this name
//! addresses = ["sip:+49301234@lab.test"]    # bob has these addresses too
//! name = "Bob Stone"                        # these four are for the directory of people
//! department = "Sales"
//! email = "bob@example.com"
//! person_id = "4711"                        # another id erases the former user of the address
//! ```
//!
//! `uri` is the main address, under which watchers see the user. The other lists may contain any address of a user.
//!
//! A spreadsheet, as CSV or xlsx, contains the same (see the crate `sheets`).
//!
//! An error is one line with the file and its line number, and nothing of the file is used: a server that starts
//! without one of its accounts is harder to notice than one that does not start. Only an invalid name, department, mail address
//! or id is passed over with a warning.

use std::collections::BTreeSet;
use std::path::Path;

use notation::{BadInput, ListedParty, Party};
use placement::PresentityKey;
use proto::v1::AccountHolder;
use serde::Deserialize;
use serde::de::Error;
use settings::{Problem, Value, ValueOrigin, ValueSyntax};
use sheets::{Content, HolderField};
use sip::digest::{self, Algorithm};

use crate::accounts::{Account, Accounts, BadAccount, Secret, Watchers, logins};
use crate::response::is_tenant;

/// Why a file is refused.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("cannot read the accounts file {file}: {error}")]
    Unreadable { file: String, error: std::io::Error },
    /// The message contains the file and the line.
    #[error("{0}")]
    Unusable(String),
    #[error("{file}: it contains no {what}")]
    Empty { file: String, what: &'static str },
}

/// The content of a file.
pub struct Loaded {
    pub accounts: Accounts,
    /// Possible mistakes in the file.
    pub warnings: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    uri: String,
    password: Option<String>,
    ha1: Option<String>,
    #[serde(default)]
    blocked: bool,
    #[serde(default)]
    approve: Approve,
    #[serde(default)]
    allowed: Vec<String>,
    #[serde(default)]
    max_expires: u32,
    #[serde(default)]
    max_subscriptions: u32,
    #[serde(default)]
    tenant: String,
    #[serde(default)]
    publishes_for_domain: bool,
    #[serde(default)]
    publishes_for: Vec<String>,
    login: Option<String>,
    #[serde(default)]
    addresses: Vec<String>,
    #[serde(default)]
    name: String,
    #[serde(default)]
    department: String,
    #[serde(default)]
    email: String,
    #[serde(default)]
    person_id: String,
}

/// Whether watchers need approval.
#[derive(Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Approve {
    #[default]
    Everybody,
    Ask,
}

/// `served`: the served domains; empty if unknown.
pub(super) fn load(path: &Path, served: &[String]) -> Result<Loaded, LoadError> {
    let file = path.display().to_string();
    let bytes = std::fs::read(path).map_err(|error| LoadError::Unreadable { file: file.clone(), error })?;
    let mut loaded = read(&file, &bytes, served)?;
    let unknown = loaded.accounts.unknown_watchers().into_iter().map(ToString::to_string).collect();
    loaded.warnings.extend(sheets::warning(("`allowed` has names that no account has", unknown)));
    Ok(loaded)
}

fn read(file: &str, bytes: &[u8], served: &[String]) -> Result<Loaded, LoadError> {
    let unusable = |problem: Problem| LoadError::Unusable(problem.in_file(file));
    let content = Content::of(bytes).map_err(unusable)?;
    let mut warnings = Vec::from_iter(content.warning());
    if let Content::Text { text, .. } = &content
        && !is_sheet(file, text)
    {
        let loaded = parse(file, text)?;
        return Ok(Loaded { warnings: [warnings, loaded.warnings].concat(), ..loaded });
    }
    let sheet = sheets::accounts(&content, served).map_err(unusable)?;
    warnings.extend(sheet.warnings);
    let accounts = accounts(sheet.accounts).map_err(unusable)?;
    match accounts.is_empty() {
        true => Err(LoadError::Empty { file: file.to_owned(), what: "account" }),
        false => Ok(Loaded { accounts, warnings }),
    }
}

/// Detects a spreadsheet by the name of the file. A `.txt` file is one unless it contains a TOML table.
fn is_sheet(file: &str, text: &str) -> bool {
    let extension = Path::new(file).extension().unwrap_or_default().to_ascii_lowercase();
    match extension.to_str() {
        Some("csv" | "tsv" | "tab") => true,
        Some("txt") => !text.lines().any(|line| line.trim_start().starts_with('[')),
        _ => false,
    }
}

fn parse(file: &str, text: &str) -> Result<Loaded, LoadError> {
    let mut passed_over = Vec::new();
    let read = settings::toml(text).and_then(Value::into_table).and_then(|mut table| {
        let mut entries = table.remove("account").map(Value::into_list).unwrap_or_default();
        entries.iter_mut().for_each(|entry| check_holder(entry, &mut passed_over));
        match table.into_iter().next() {
            Some((key, value)) => Err(Problem::unknown_field(&key, &["account"]).at(&value.origin)),
            None => accounts(entries),
        }
    });
    // The key is left out: the line is enough.
    let place = |problem: &Problem| problem.line().map_or(file.to_owned(), |line| format!("{file}:{line}"));
    let accounts = read.map_err(|problem| LoadError::Unusable(format!("{}: {problem}", place(&problem))))?;
    if accounts.is_empty() {
        return Err(LoadError::Empty { file: file.to_owned(), what: "[[account]]" });
    }
    let warnings = Vec::from_iter(sheets::warning((HolderField::PASSED_OVER, passed_over)));
    Ok(Loaded { accounts, warnings })
}

/// Removes an invalid name, department, mail address or id from an `[[account]]`, and adds its line and the reason to `passed_over`.
fn check_holder(entry: &mut Value, passed_over: &mut Vec<String>) {
    let ValueSyntax::Table(table) = &mut entry.kind else { return };
    for field in HolderField::ALL {
        let Some((key, Value { kind, origin })) = table.remove_entry(field.key()) else { continue };
        let checked = match kind {
            ValueSyntax::Text(text) => field.check(&text),
            ValueSyntax::Integer(number) => field.check(&number.to_string()),
            _ => Err(format!("`{key}` is no text: put it in quotes")),
        };
        match (checked, &origin) {
            (Ok(text), _) => drop(table.insert(key, Value::new(ValueSyntax::Text(text), &origin))),
            (Err(reason), ValueOrigin::Line(line)) => passed_over.push(format!("line {line} ({reason})")),
            (Err(reason), ValueOrigin::Named(_)) => passed_over.push(reason),
        }
    }
}

fn accounts(entries: Vec<Value>) -> Result<Accounts, Problem> {
    let mut accounts = Accounts::default();
    for value in entries {
        let place = value.get("uri").unwrap_or(&value).origin.clone();
        let added = Entry::deserialize(value)?.add_to(&mut accounts);
        added.map_err(|bad| Problem::new(bad.to_string()).at(&place))?;
    }
    Ok(accounts)
}

impl Entry {
    fn add_to(self, accounts: &mut Accounts) -> Result<(), BadAccount> {
        let uri = self.uri.clone();
        accounts.add(&uri, self.account(&uri)?)
    }

    /// The subscriber table of Kamailio and OpenSIPS has both. Its realm is the domain.
    fn is_ha1_of_password(&self) -> bool {
        let (Some(password), Some(ha1), Ok(address)) =
            (&self.password, &self.ha1, PresentityKey::read(&self.uri))
        else {
            return false;
        };
        let user = address.user();
        let usernames = self.login.as_deref().map_or(vec![&*user, address.as_str()], |login| vec![login]);
        Algorithm::ALL.into_iter().any(|algorithm| {
            let of = |username: &&str| digest::ha1(algorithm, username, address.domain(), password);
            usernames.iter().map(of).any(|expected| expected.eq_ignore_ascii_case(ha1))
        })
    }

    fn account(self, uri: &str) -> Result<Account, BadAccount> {
        let is_ha1_of_password = self.is_ha1_of_password();
        let secret = match (self.password, self.ha1) {
            (Some(password), Some(_)) if is_ha1_of_password => Secret::password(uri, password)?,
            (Some(password), None) => Secret::password(uri, password)?,
            (None, Some(ha1)) => Secret::ha1(uri, &ha1)?,
            (None, None) => return Err(BadAccount::NoSecret(uri.to_owned())),
            (Some(_), Some(_)) => return Err(BadAccount::TwoSecrets(uri.to_owned())),
        };
        if !is_tenant(&self.tenant) {
            return Err(BadAccount::Tenant(uri.to_owned()));
        }
        let address = PresentityKey::read(uri)?;
        let read = |uris: &[String]| {
            // A number or a name alone is in the domain of the user. Several in one text are refused.
            let whole = |uri: &str| match uri.contains(['@', ':', ',', ' ']) {
                true => uri.to_owned(),
                false => format!("{uri}@{}", address.domain()),
            };
            let read = |uri: &String| {
                PresentityKey::read(&whole(uri)).map_err(|bad| bad.in_domain(address.domain()))
            };
            let mut all = BTreeSet::new();
            for uri in uris {
                match range(uri, address.domain())? {
                    Some(users) => all.extend(users),
                    None => all.extend([read(uri)?]),
                }
            }
            Ok::<_, BadAccount>(all)
        };
        let addresses = read(&self.addresses)?;
        let login = self.login.unwrap_or_else(|| address.to_string());
        if PresentityKey::of_username(&login, address.domain(), None).is_none() {
            return Err(BadAccount::Login { account: uri.to_owned(), login });
        }
        let logins = logins(&login, &address, &addresses);
        let publishes_for = read(&self.publishes_for)?;
        if let Some(all) = publishes_for.iter().find(|address| address.user() == "*") {
            return Err(BadAccount::WholeDomain { account: uri.to_owned(), address: all.to_string() });
        }
        let watchers = match self.approve {
            Approve::Ask if self.allowed.iter().any(|one| one == "*" || one.contains("*@")) => {
                return Err(BadAccount::AllowedDomain(uri.to_owned()));
            }
            Approve::Ask => Watchers::Only(read(&self.allowed)?),
            Approve::Everybody if self.allowed.is_empty() => Watchers::All,
            Approve::Everybody => return Err(BadAccount::AllowedUnasked(uri.to_owned())),
        };
        let Entry { blocked, max_expires, max_subscriptions, tenant, publishes_for_domain, .. } = self;
        let Entry { name, department, email, person_id, .. } = self;
        let holder = AccountHolder { name, department, email, person_id };
        Ok(Account {
            address: Some(address),
            addresses,
            logins,
            secret,
            blocked,
            watchers,
            max_expires,
            max_subscriptions,
            tenant,
            publishes_for_domain,
            publishes_for,
            holder: (holder != AccountHolder::default()).then(|| Box::new(holder)),
        })
    }
}

/// Returns the users of a range or of a number such as `+43-1-234` or `0664/123`, and refuses a pattern; `None` for another text.
/// `101-2` is a name, as at some PBXs.
fn range(text: &str, domain: &str) -> Result<Option<Vec<PresentityKey>>, BadAccount> {
    let bounds =
        text.split_once("..").or_else(|| text.split_once('…')).or_else(|| text.split_once(notation::is_dash));
    let may_be_range = bounds.and_then(|(first, _)| notation::normalise_number(first)).is_some();
    let is_grouped = text.starts_with('+') || text.contains(['(', '/']);
    let is_number = is_grouped && !text.contains(' ') && notation::normalise_number(text).is_some();
    if text.contains('@') || !may_be_range && !is_number && !text.starts_with('_') {
        return Ok(None);
    }
    let bad = |bad: BadInput| BadAccount::Range(bad.to_string());
    match &notation::parties(text).map_err(bad)?[..] {
        [listed @ ListedParty { party: Party::Range(_) | Party::Pattern(_), .. }] => {
            listed.users(domain).map(Some).map_err(bad)
        }
        [listed @ ListedParty { party: Party::Number(_), .. }] if is_grouped => {
            listed.users(domain).map(Some).map_err(bad)
        }
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests;
