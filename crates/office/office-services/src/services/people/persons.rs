//! Finds, changes and erases single people.

use std::time::Duration;

use catalogue::{BadChangeKind, Maker, PeopleQuery, Tenancy};
use futures_util::future::join_all;
use placement::PresentityKey;
use presence::status::Status as PresenceStatus;
use presence_agent::api::{
    ApiReply, ApiRequest, BoardAdmission, BoardReader, ChangeCatalogue, Glance, PersonEdit, Write,
    check_condition,
};
use presence_agent::shard::WatcherStatus;
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, AuditEntry, Person};
use reasons::Reason;
use subscription_manager::call;
use subscription_manager::office::{MAX_PLACES, ReaderViews, failure, new_id, refusal, refuse_lists};
use tokio::time::timeout;
use tonic::Status;

use crate::state::OfficeLink;

/// The people of an answer without a limit.
const PAGE: usize = 100;
/// Each page costs a pass over all people, so an export takes large pages.
const MAX_PAGE: usize = 20_000;
const MAX_WAIT_FOR_PHONES: Duration = Duration::from_secs(1);

pub async fn find(link: &OfficeLink, request: v1::FindPeopleRequest) -> Result<v1::FoundPeople, Status> {
    let tenancy = link.api()?.catalogue()?.tenancy;
    let rights = request.rights.unwrap_or_default();
    let views = ReaderViews::of(link, request.reader.clone()).await?;
    let own = match &views.reader {
        BoardReader::User(user) => Some((
            tenancy.catalogue.person(user.as_str()).unwrap_or_default(),
            tenancy.tenant_of(user.domain()),
        )),
        _ => None,
    };
    let domains = match &own {
        Some((_, tenant)) if rights.domains.is_empty() => {
            let mut domains = tenancy.served().among(&tenancy.domains_of(tenant.unwrap_or_default()));
            domains.retain(|domain| tenancy.tenant_of(domain) == *tenant);
            domains
        }
        _ => tenancy.served().covered(&rights),
    };
    let query = PeopleQuery {
        domains: &domains,
        addresses: &request.addresses,
        search: &request.search,
        department: &catalogue::slug(&request.department),
        billing_tenant: own.as_ref().map_or("", |(person, _)| &person.billing_tenant),
        has_hidden: request.reader.is_none(),
    };
    let addresses =
        || tenancy.catalogue.find(query).map(|found| PresentityKey::restored(found.address())).collect();
    let selected = match &*request.status {
        "" => None,
        status => Some(with_status(&views, addresses(), status).await?),
    };
    let selects = |address: &str| selected.as_ref().is_none_or(|selected| selected.contains(address));
    let first = request.offset as usize;
    let limit = if request.limit == 0 { PAGE } else { MAX_PAGE.min(request.limit as usize) };
    let page = tenancy.catalogue.page(query, &selects, first..first.saturating_add(limit));
    let people = page.people.iter().map(|found| match found.person() {
        person if request.reader.is_none() => catalogue::shown(person),
        Person { address, addresses, name, department, .. } => {
            catalogue::shown(Person { address, addresses, name, department, ..Person::default() })
        }
    });
    let warning = if selected.is_some() && link.api()?.demux.has_lost_group() {
        reasons::colleague_missing()
    } else {
        Reason::default()
    };
    let mut registered = Vec::new();
    if request.with_phones && request.reader.is_none() {
        let addresses = page.people.iter().take(PAGE).map(|found| PresentityKey::restored(found.address()));
        registered = with_phones(link, addresses.collect()).await;
    }
    Ok(v1::FoundPeople {
        registered,
        unpaired: None,
        people: people.collect(),
        count: page.count as u32,
        departments: page.departments,
        warning: warning.to_string(),
        warning_clauses: proto::clauses_of(&warning),
    })
}

/// Returns the addresses that have a registered phone. A group that does not answer must not keep an administrator from the list.
async fn with_phones(link: &OfficeLink, addresses: Vec<PresentityKey>) -> Vec<String> {
    let asked = addresses.iter().map(|address| timeout(MAX_WAIT_FOR_PHONES, has_phone(link, address)));
    let answers = join_all(asked).await;
    let registered = addresses.iter().zip(answers).filter(|(_, answer)| matches!(answer, Ok(Ok(true))));
    registered.map(|(address, _)| address.to_string()).collect()
}

async fn has_phone(link: &OfficeLink, address: &PresentityKey) -> Result<bool, Status> {
    let group = link.api()?.demux.group_of(address);
    let (phones, _) =
        call!(link, group, ApiRequest::Belongings(address.clone()), Belongings(phones, messages));
    Ok(!phones.is_empty())
}

/// Returns the people whom the reader sees with a status. Billing is asked only about those whom the rules alone would show so, and
/// about no more than a board has.
async fn with_status(
    views: &ReaderViews,
    addresses: Vec<PresentityKey>,
    status: &str,
) -> Result<std::collections::BTreeSet<PresentityKey>, Status> {
    let unknown = || {
        BadChangeKind::Invalid.because(
            format!("{status:?} is no status"),
            format!("use {}", PresenceStatus::names().collect::<Vec<_>>().join(", ")),
        )
    };
    let status = PresenceStatus::parse(status).ok_or_else(|| refusal(unknown()))?;
    let matching = async |watches: Vec<BoardAdmission>| {
        let glances = views.glance(&watches).await?;
        let has_status =
            |(watch, glance): (BoardAdmission, Glance)| (glance.status == Some(status)).then_some(watch.main);
        Ok::<Vec<_>, Status>(watches.into_iter().zip(glances).filter_map(has_status).collect())
    };
    let granted = |main| BoardAdmission { main, billing: WatcherStatus::Active, addresses: Vec::new() };
    let mut found = matching(addresses.into_iter().map(granted).collect()).await?;
    if views.reader != BoardReader::Token {
        found.truncate(MAX_PLACES);
        // As on a board, the status of a person about whom billing has not answered is not shown.
        let admitted = views.admit_all(found).await?.into_iter().flatten().collect();
        found = matching(admitted).await?;
    }
    Ok(found.into_iter().collect())
}

pub async fn details(link: &OfficeLink, request: v1::GetPersonRequest) -> Result<v1::PersonDetails, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let tenancy = api.catalogue()?.tenancy;
    let address = api.editor(&tenancy, &rights).address(&request.address).map_err(refusal)?;
    link.catalogue().refuse_moved(&tenancy, &address).await?;
    let (main, group) = match tenancy.catalogue.person(address.as_str()) {
        // The address of a person without an account may be an alias of another account by now.
        Some(person) if person.address == address.as_str() => (address.clone(), api.demux.group_of(&address)),
        _ => link.kept(address.clone()).await?,
    };
    api.editor(&tenancy, &rights).address(main.as_str()).map_err(refusal)?;
    // During a renumbering the address may still have the phones and messages of its former user.
    let (phones, messages) = if tenancy.catalogue.is_renumbering(main.as_str()) {
        (Vec::new(), Vec::new())
    } else {
        call!(link, group, ApiRequest::Belongings(main.clone()), Belongings(phones, messages))
    };
    let person =
        tenancy.catalogue.person(main.as_str()).or_else(|| tenancy.catalogue.person(address.as_str()));
    let options = tenancy.options_of(main.domain()).cloned().unwrap_or_default();
    let has_phone = !phones.is_empty();
    let pbx = api.integrations.entries().pbx(main.domain());
    let relation = api.pbx_of(main.domain());
    Ok(v1::PersonDetails {
        forbidden_targets: options.forbidden_targets,
        allowed_targets: options.allowed_targets,
        pbx_ignores_rules: link.ruled_domains().are_bypassed(main.domain(), relation, has_phone),
        pbx_calls_directly: link.ruled_domains().is_called_directly(main.domain(), relation, has_phone),
        person: person
            .filter(|person| catalogue::covers(&rights, catalogue::domain_of(&person.address)))
            .map(|person| {
                catalogue::shown(Person { is_supplied: person.is_supplied && !api.has_accounts, ..person })
            }),
        phones,
        messages,
        can_call: pbx.as_ref().is_some_and(|pbx| pbx.settings.starts_calls()),
        can_pick_up: pbx.is_some_and(|pbx| pbx.settings.picks_up()),
        has_accounts: api.has_accounts,
        tenant: tenancy.tenant_of(main.domain()).unwrap_or_default().to_owned(),
    })
}

pub async fn set(
    link: &OfficeLink,
    write: &Write,
    request: v1::SetPersonRequest,
) -> Result<v1::PersonChanged, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let mut fields = request.fields.ok_or_else(|| Status::invalid_argument("the request lacks `fields`"))?;
    let before = link.catalogue().newest().await?;
    let typed = api.editor(&before, &rights).address(&fields.address).map_err(refusal)?;
    let address = match before.catalogue.person(typed.as_str()) {
        Some(person) if !request.is_new => {
            link.catalogue().refuse_moved(&before, &typed).await?;
            PresentityKey::restored(&person.address)
        }
        _ => typed,
    };
    // Other groups serve the phones of a person whose own group has no majority, so a block must not need that group.
    let resolved = if request.is_new {
        link.resolve(address.clone()).await?
    } else {
        link.resolve_anywhere(address.clone()).await?
    };
    if resolved.main != address && !api.has_accounts && before.catalogue.person(address.as_str()).is_none() {
        return Err(refusal(BadChangeKind::Conflict.because(
            format!("{address} is an alias of an account"),
            "use the main address of that account",
        )));
    }
    fields.address = address.uri();
    let lists = link.catalogue().stored_lists().await?;
    let edit = PersonEdit {
        fields: &fields,
        is_new: request.is_new,
        new_id: new_id(),
        needs_account: resolved.is_account && !api.has_accounts,
    };
    let plan = |tenancy: &Tenancy| {
        let planned = edit.plan(api.editor(tenancy, &rights), write).map_err(refusal)?;
        for change in planned.iter().flat_map(|planned| &planned.changes) {
            if let Some(Kind::SetPerson(person)) = &change.kind {
                api.check_room(tenancy, [person])?;
                refuse_lists(tenancy, &lists, person)?;
            }
        }
        Ok(planned)
    };
    let mut version = link.catalogue().edit_person(write, &address, plan).await?;
    if fields.resets_login {
        let ended = end_logins(link, write.part("logins"), &address).await;
        // The person is stored, so the answer must not say that nothing was changed.
        version = ended.map_err(|_| failure(ApiReply::Unknown))?;
    }
    let person = api.known_catalogue().catalogue.person(address.as_str()).unwrap_or_default();
    let has_other_addresses = person
        .addresses
        .iter()
        .any(|address| !resolved.addresses.iter().any(|known| known.as_str() == address));
    let texts = |person: &Person| [person.name.clone(), person.department.clone(), person.email.clone()];
    let is_replaced = api.catalogue().is_ok_and(|state| state.is_supplied)
        && before
            .catalogue
            .present(address.as_str())
            .is_some_and(|before| before.is_supplied && texts(&before) != texts(&person));
    let tenancy = api.known_catalogue();
    let sharing = fields
        .email
        .as_ref()
        .and_then(|_| tenancy.sharing_mail(&person).find(|other| !catalogue::succession::has_left(other)));
    let warning = match api.auth.is_some() {
        true if fields.is_blocked() => "the block closes the pages and ends forwards only; to refuse phones, block the account in billing or the accounts file".to_owned(),
        true if !resolved.is_account => {
            format!("billing or the accounts file has no account {address} or refuses it, so no phone can register for it")
        }
        true if has_other_addresses => {
            "phones use only the aliases that billing or the accounts file has".to_owned()
        }
        true if is_replaced => "billing or the accounts file supplies this person, and its name, department and mail address win; change them there".to_owned(),
        _ if person.is_missing && !person.is_supplied => "the person stays hidden until an import or SCIM lists the person again".to_owned(),
        _ if person.is_missing => {
            "the person stays hidden until billing or the accounts file lists the account again".to_owned()
        }
        _ => sharing.map_or_else(String::new, |other| {
            format!("{} has this mail address too, so log-ins and connectors use it for at most one of them", other.address)
        }),
    };
    Ok(v1::PersonChanged { version, person: Some(catalogue::shown(person)), warning })
}

/// Ends the invitation and the sessions of a person, also those that began with the SIP password, and the invitations that the
/// person made. Returns the version.
async fn end_logins(link: &OfficeLink, write: Write, address: &PresentityKey) -> Result<u64, Status> {
    let catalogue = link.catalogue().newest().await?.catalogue;
    let now = link.api()?.catalogue_time();
    let open = catalogue.credentials(now).filter(|credential| {
        let is_own = credential.address == address.as_str();
        match credential.kind() {
            v1::PassKind::Token => false,
            v1::PassKind::Invitation => {
                is_own || Maker::of(credential) == Some(Maker::Person(address.as_str()))
            }
            v1::PassKind::Session => is_own,
        }
    });
    match open
        .map(|credential| catalogue::change(Kind::RemovePass(credential.key.clone())))
        .collect::<Vec<_>>()
    {
        none if none.is_empty() => Ok(catalogue.version()),
        removals => link.catalogue().change(write, removals, Vec::new()).await,
    }
}

/// Also erases the user of an address that the catalogue does not have.
pub async fn erase(
    link: &OfficeLink,
    write: &Write,
    request: v1::GetPersonRequest,
) -> Result<v1::PersonErased, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let before = link.catalogue().newest().await?;
    let editor = api.editor(&before, &rights);
    let typed = editor.address(&request.address).map_err(refusal)?;
    api.refuse_renumbering(&typed)?;
    let known =
        before.catalogue.person(typed.as_str()).map(|person| PresentityKey::restored(&person.address));
    let resolved = link.resolve(typed.clone()).await?;
    let main = editor.address(known.as_ref().unwrap_or(&resolved.main).as_str()).map_err(refusal)?;
    let lists = link.catalogue().stored_lists().await?;
    if lists.contains(&typed) {
        return Err(refusal(BadChangeKind::Conflict.because(
            format!("{typed} is the address of a list, which the erasure would remove"),
            "store the list under another address, and remove it here",
        )));
    }
    // The number of a person who was erased may be a colleague's by the time that the request is repeated.
    if main != typed {
        return Err(refusal(BadChangeKind::Conflict.because(
            format!("{typed} is an alias of {main}"),
            format!("name {main} to erase that person, or else remove the address from that person first"),
        )));
    }
    editor.check_role(&before.catalogue.person(main.as_str()).unwrap_or_default()).map_err(refusal)?;
    let own = link
        .catalogue()
        .addresses_to_erase(&before, &before.catalogue.person(main.as_str()).unwrap_or_default())
        .await?;
    let plan = |tenancy: &Tenancy| {
        check_condition(write, &tenancy.catalogue, &main).map_err(refusal)?;
        let unlisted = || Person { id: new_id(), address: main.to_string(), ..Person::default() };
        let mut person = tenancy.catalogue.person(main.as_str()).unwrap_or_else(unlisted);
        person.addresses.clone_from(&own);
        let is_free = |address: &&PresentityKey| {
            resolved.main == main
                && !lists.contains(*address)
                && tenancy.catalogue.person(address.as_str()).is_none()
                && !own.contains(&address.to_string())
        };
        person.addresses.extend(resolved.addresses.iter().filter(is_free).map(ToString::to_string));
        let change = (person.erasure == 0).then(|| (Person { erasure: 1, ..person }, Vec::new()));
        let entry = |change| match catalogue::audit_entry(&write.audit_entry(), change) {
            entry if known.is_some() || resolved.is_account => entry,
            entry => AuditEntry { what: "address without a person erased".to_owned(), ..entry },
        };
        Ok(change.as_ref().map(|change| {
            ChangeCatalogue::one(write, Kind::SetPerson(change.0.clone()), Some(entry(change)))
        }))
    };
    let version = link.catalogue().edit_person(write, &main, plan).await?;
    Ok(v1::PersonErased {
        version,
        address: main.to_string(),
        has_account: (resolved.is_account || resolved.is_blocked)
            && resolved.main == main
            && !api.has_accounts,
        is_unchecked: api.auth.is_some() && !resolved.is_account && !resolved.is_denied,
        has_pbx: api.integrations.entries().pbx(main.domain()).is_some(),
    })
}
