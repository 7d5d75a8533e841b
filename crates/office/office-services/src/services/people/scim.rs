//! Finds the people whom SCIM supplies.

use catalogue::{PeopleQuery, SCIM, Tenancy, covers, domain_of, supplier_record};
use proto::v1::{self, ConnectorRights, Person, ScimLookup};
use tokio::sync::Semaphore;
use tonic::Status;

use crate::state::OfficeLink;

/// A scan decodes all people of a tenant, so further scans wait, at most until the deadline of their request.
pub static SCANS: Semaphore = Semaphore::const_new(2);

pub async fn find(link: &OfficeLink, request: v1::FindPeopleRequest) -> Result<v1::FoundPeople, Status> {
    // A client that did not find the user whom it has just created would create that user again.
    let tenancy = link.catalogue().newest().await?;
    let rights = request.rights.unwrap_or_default();
    let lookup = request.scim.unwrap_or_default();
    let is_scan = lookup == ScimLookup::default();
    let page = move || {
        let users = users(&tenancy, &rights, &lookup);
        let count = users.len() as u32;
        let page = users.into_iter().skip(request.offset as usize).take(request.limit as usize);
        v1::FoundPeople { people: page.map(catalogue::shown).collect(), count, ..Default::default() }
    };
    if !is_scan {
        return Ok(page());
    }
    let permit = SCANS.acquire().await;
    let scan = move || {
        // The thread has the permit, because it continues if the client disconnects.
        let _permit = permit;
        page()
    };
    runtime::allocator::spawn_large(scan).await.map_err(|error| Status::internal(error.to_string()))
}

/// Returns the users in the order of their ids, so that a new name or extension moves no user to another page.
fn users(tenancy: &Tenancy, rights: &ConnectorRights, lookup: &ScimLookup) -> Vec<Person> {
    let catalogue = &tenancy.catalogue;
    let domains = &rights.domains;
    let mut users: Vec<Person> = if lookup.id != 0 {
        catalogue.with_scim_person(lookup.id).into_iter().collect()
    } else if !lookup.user_name.is_empty() {
        catalogue.with_user_name(&lookup.user_name).collect()
    } else if !lookup.external_id.is_empty() {
        domains
            .iter()
            .flat_map(|domain| catalogue.with_supplier_id(domain, SCIM, &lookup.external_id))
            .collect()
    } else if !lookup.email.is_empty() {
        // A domain alone would find all its addresses, in every tenant.
        catalogue.with_mail(lookup.email.trim_start_matches('@')).collect()
    } else {
        let query = PeopleQuery { domains, has_hidden: true, ..PeopleQuery::default() };
        catalogue.find(query).map(|found| found.person()).collect()
    };
    users.retain(|person| {
        covers(rights, domain_of(&person.address))
            && person.erasure == 0
            && supplier_record(person, SCIM).is_some()
    });
    users.sort_by_cached_key(catalogue::succession::scim_id);
    users
}
