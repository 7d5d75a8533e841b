//! The demo accounts of `vedette up`, and the small company that a new data folder gets.

use std::path::Path;

use anyhow::Context;
use auth_adapter::Accounts;
use futures_util::TryStreamExt;
pub use presence_agent::auth::demo::password;
use proto::v1::{
    AuditEntry, ConnectorRights, Contact, FindPeopleRequest, GetPersonRequest, ImportRequest, ImportRow,
    PersonFields, PublishRequest,
};
use rpc::v1::people_server::People;
use rpc::v1::presence_server::Presence;
use tonic::Request;

pub const DOMAIN: &str = "vedette.test";
pub const USERS: [&str; 3] = presence_agent::auth::demo::ADAPTER_USERS;
/// The file in a data folder whose accounts are in the directory of people. It names the domain of the company.
const MARK: &str = "accounts-in-directory";
/// The first level with a directory of people.
const DIRECTORY_LEVEL: u32 = 3;

/// User, name, department, role, and for those without a phone a status and a note.
const COMPANY: [[&str; 6]; 16] = [
    ["alice", "Alice Archer", "Sales", "", "", ""],
    ["bob", "Bob Baker", "Support", "", "", ""],
    ["carol", "Carol Clarke", "Engineering", "", "", ""],
    ["reception", "Rita Romero", "Office", "reception", "", ""],
    ["admin", "Adam Novak", "Office", "administrator", "", ""],
    ["711", "Anna Müller", "Sales", "", "on-the-phone", ""],
    ["712", "Diego Santos", "Sales", "", "available", ""],
    ["713", "Emma Lindqvist", "Sales", "", "away", "At a customer until four"],
    ["721", "Farid Haddad", "Support", "", "available", ""],
    ["722", "Grace Okafor", "Support", "", "on-the-phone", ""],
    ["723", "Hana Sato", "Support", "", "available", ""],
    ["731", "Ivan Petrov", "Engineering", "", "do-not-disturb", "Release day"],
    ["732", "Julie Moreau", "Engineering", "", "available", "Home office"],
    ["733", "Kofi Mensah", "Engineering", "", "away", "Lunch"],
    ["741", "Lena Kowalska", "Office", "", "available", ""],
    ["742", "Marco Rossi", "Office", "", "", ""],
];

/// Returns whether the directory has the accounts: in a new data folder, and from then on. Other folders keep [`accounts`].
pub fn is_in_directory(folder: &Path) -> bool {
    is_marked(folder) || !folder.join("manager-1").exists()
}

/// Rejects a folder whose directory has got the demo company, because its passwords are public and one of its people is an administrator.
pub fn refuse_company(folder: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(
        !is_marked(folder),
        "{} has the demo accounts, whose passwords are public: use a new folder for the PBX, or erase those people and delete {}",
        folder.display(),
        folder.join(MARK).display()
    );
    Ok(())
}

fn is_marked(folder: &Path) -> bool {
    folder.join(MARK).exists()
}

pub fn accounts(domains: &[String]) -> anyhow::Result<Accounts> {
    let names = domains.iter().flat_map(|domain| USERS.map(|name| (format!("sip:{name}@{domain}"), name)));
    Ok(Accounts::from_pairs(names.map(|(uri, name)| (uri, password(name))))?)
}

/// Gives the company of a new folder its domain, for good. A later domain is the operator's real one, where the accounts `admin` and `711`
/// would inherit the company's roles and names.
pub fn mark(folder: &Path, domain: &str) -> anyhow::Result<()> {
    if is_marked(folder) {
        return Ok(());
    }
    crate::ports::write_private(&folder.join(MARK), domain)
}

/// Returns whether the company belongs to this domain. The mark of an earlier release is empty, and stands for the default domain.
pub fn has_company(folder: &Path, domain: &str) -> bool {
    let Ok(marked) = std::fs::read_to_string(folder.join(MARK)) else { return false };
    domain == if marked.is_empty() { DOMAIN } else { &marked }
}

/// Keeps the demo accounts away from the restored folder of a manager. `level` is that of the backup: a demo from before the directory
/// has no other accounts than [`accounts`].
pub fn mark_restored(manager: &Path, level: u32) -> anyhow::Result<()> {
    if level < DIRECTORY_LEVEL {
        return Ok(());
    }
    std::fs::write(manager.join(cluster::RESTORE_MARK), "")
        .with_context(|| format!("cannot write to {}", manager.display()))
}

/// Returns whether the folder of a manager may have the data of production.
pub fn is_restored(manager: &Path) -> bool {
    manager.join(cluster::RESTORE_MARK).exists() || cluster::holds_a_drill(manager)
}

/// Gives [`USERS`] to each domain without people, and the whole company to its own domain. `has_statuses`: the people without phones
/// get statuses, which connectors would report.
pub async fn fill(
    (directory, presence): &(impl People, impl Presence),
    folder: &Path,
    domains: &[String],
    has_statuses: bool,
) -> anyhow::Result<()> {
    for domain in domains {
        let rights = Some(ConnectorRights { is_operator: false, domains: vec![domain.clone()] });
        let known = FindPeopleRequest { rights: rights.clone(), limit: 1, ..FindPeopleRequest::default() };
        if directory.find_people(Request::new(known)).await?.get_ref().count > 0 {
            continue;
        }
        let people = &COMPANY[..if has_company(folder, domain) { COMPANY.len() } else { USERS.len() }];
        let rows = people
            .iter()
            .map(|person| ImportRow { fields: Some(fields(person, domain)), ..ImportRow::default() });
        let import = ImportRequest { rights, rows: rows.collect(), ..ImportRequest::default() };
        directory.import(by_demo(import)).await?.into_inner().try_collect::<Vec<_>>().await?;
        let statuses = people.iter().filter(|[.., status, _]| has_statuses && !status.is_empty()).map(
            |[user, .., status, note]| {
                let (presentity, source) = (format!("sip:{user}@{domain}"), "portal".to_owned());
                presence.publish(by_demo(PublishRequest {
                    presentity,
                    source,
                    status: (*status).to_owned(),
                    note: (*note).to_owned(),
                    // A person who cannot be reached is shown as unavailable.
                    contacts: vec![Contact { uri: format!("tel:{user}"), priority: 0 }],
                    ..PublishRequest::default()
                }))
            },
        );
        futures_util::future::try_join_all(statuses).await?;
    }
    Ok(())
}

/// Returns whether the first demo account of a domain is blocked, as all are after the first PBX.
pub async fn has_ended(directory: &impl People, domain: &str) -> bool {
    let rights = Some(ConnectorRights { is_operator: false, domains: vec![domain.to_owned()] });
    let request = GetPersonRequest { rights, address: format!("{}@{domain}", USERS[0]) };
    let Ok(details) = directory.get_person(Request::new(request)).await else { return false };
    let person = details.into_inner().person.and_then(|shown| shown.person);
    person.and_then(|person| person.account).is_some_and(|account| account.is_blocked)
}

fn by_demo<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let actor = AuditEntry { who: "demo".to_owned(), door: "grpc".to_owned(), ..AuditEntry::default() };
    rpc::WriteMetadata { actor: Some(actor), ..Default::default() }.add_to(request.metadata_mut());
    request
}

fn fields([user, name, department, role, ..]: &[&str; 6], domain: &str) -> PersonFields {
    let [name, department, role] = [name, department, role].map(|text| Some((*text).to_owned()));
    let has_phone = user.parse::<u32>().is_err();
    PersonFields {
        address: format!("{user}@{domain}"),
        name,
        department,
        role,
        sip_password: has_phone.then(|| password(user)),
        ..PersonFields::default()
    }
}
