//! Merges two entries of one person, shows what the merge would keep, and lists the entries that may need a merge.

use catalogue::{MergePlan, Tenancy, is_blocked, role_name, stored_ha1s};
use presence_agent::api::{Write, check_condition};
use proto::v1::{self, Person};
use subscription_manager::office::refusal;
use tonic::Status;

use super::scim::SCANS;
use crate::state::OfficeLink;
use crate::writes::conditions::time_left;
use crate::writes::renumbering::{self, MAX_WAIT};

pub async fn merge(
    link: &OfficeLink,
    write: &Write,
    request: v1::MergeRequest,
) -> Result<v1::PeopleMerged, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let before = link.catalogue().newest().await?;
    let pairs = request.pairs;
    let (first, second) = match pairs.first() {
        Some(pair) => (&pair.entry, &pair.person),
        None => (&request.address, &request.other),
    };
    let first = api.editor(&before, &rights).address(first).map_err(refusal)?;
    let second = api.editor(&before, &rights).address(second).map_err(refusal)?;
    let entries = |tenancy: &Tenancy| {
        check_condition(write, &tenancy.catalogue, &first).map_err(refusal)?;
        api.editor(tenancy, &rights).merge(first.as_str(), second.as_str()).map_err(refusal)
    };
    let preview = entries(&before).map(|merge| preview(&merge));
    if request.is_preview {
        return preview;
    }

    let lists = link.catalogue().all_lists().await?;
    let plan = |tenancy: &Tenancy| {
        let command = if pairs.is_empty() {
            entries(tenancy)?.command()
        } else {
            api.editor(tenancy, &rights).merge_pairs(&pairs).map_err(refusal)?
        };
        renumbering::request(write, &lists, command).map(Some)
    };
    link.catalogue().edit_person(write, &first, plan).await?;
    let catalogue = api.known_catalogue().catalogue;
    let person =
        catalogue.person(first.as_str()).or_else(|| catalogue.person(second.as_str())).unwrap_or_default();
    // The answer must reach the door before the deadline.
    let wait = time_left(write, api).map_or(MAX_WAIT, |left| MAX_WAIT.min(left / 2));
    api.ends_renumbering(&person.address, wait).await;
    let version = api.known_catalogue().catalogue.version();
    // The repeat of a stored write finds only one entry, and so has no preview.
    Ok(v1::PeopleMerged { version, person: Some(catalogue::shown(person)), ..preview.unwrap_or_default() })
}

pub async fn find_unpaired(
    link: &OfficeLink,
    request: v1::FindPeopleRequest,
) -> Result<v1::FoundPeople, Status> {
    let tenancy = link.api()?.catalogue()?.tenancy;
    let domains = tenancy.served().covered(&request.rights.unwrap_or_default());
    let permit = SCANS.acquire().await;
    let scan = move || {
        // The thread has the permit, because it continues if the client disconnects.
        let _permit = permit;
        v1::FoundPeople {
            unpaired: Some(provisioning::unpaired_people(&tenancy, &domains)),
            ..Default::default()
        }
    };
    runtime::allocator::spawn_large(scan).await.map_err(|error| Status::internal(error.to_string()))
}

fn preview(merge: &MergePlan) -> v1::PeopleMerged {
    let person = merge.result();
    v1::PeopleMerged {
        version: 0,
        former_address: merge.moving.address.clone(),
        effects: effects(merge, &person),
        person: Some(catalogue::shown(person)),
    }
}

/// `MergePage::effects` of `pages` words the same effects in each language, so a new effect needs its text there too.
fn effects(MergePlan { moving, staying }: &MergePlan, person: &Person) -> Vec<String> {
    let kept = &staying.address;
    let former = &moving.address;
    let both = |has: fn(&Person) -> bool| has(moving) && has(staying);
    let mut effects = vec![
        format!("{kept} stays, with its phones and its history. The role is {}.", role_name(person.role())),
        format!(
            "Rules, forwards, contacts and the calendar of {former} move there. Where both entries have one of these, that of {former} is kept."
        ),
        format!(
            "Colleagues' rules and lists that name {former} then name {kept}; a colleague who allows one entry and blocks the other then allows the person. The entry keeps one id of each source."
        ),
        format!(
            "{former} becomes free, and its status, its note and its history are deleted. A row with only that address would add it again. The sessions of both entries end."
        ),
    ];
    if both(|entry| !entry.password_hash.is_empty()) || both(|entry| entry.identity.is_some()) {
        effects.push(format!("Both entries have a log-in; that of {former} is kept."));
    }
    if !stored_ha1s(moving).is_empty() {
        effects.push(format!("The phone of {former} loses its account."));
    }
    if person.is_sip_login_closed {
        effects.push(format!(
            "The phone password of {kept} does not open the pages until it is changed or allowed."
        ));
    }
    if is_blocked(person) {
        effects.push("One entry is blocked, so the person is blocked.".to_owned());
    }
    effects
}
