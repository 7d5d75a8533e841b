//! The record of one person: adding and changing it, the log-in, the merge, the export and the erasure.

use api::error::{ApiError, ApiResult};
use api::features::conditions::unchanged_since;
use api::features::people::record;
use api::rest::person_export::export_person;
use askama::Template;
use catalogue::{PersonText, PersonTextKind};
use http_api::json;
use placement::PresentityKey;
use proto::{Precondition, v1};

use super::form::{Done, Form, Outcome, answer};
use super::people::ManagedPerson;
use super::{Editor, Visit, missing, texts};
use crate::frame::Frame;
use crate::language::{Phrase, t};
use crate::view::{Moment, role_label};
use crate::visitor::{Answer, Fields};

const PATH: &str = "/admin/person";
/// The departments or the people that a field suggests.
const MAX_SUGGESTIONS: usize = 200;

/// `of` in the query is the address; without it the page adds a person.
pub struct PersonEditor;

#[derive(Template)]
#[template(path = "admin/person.html")]
struct PersonPage {
    frame: Frame,
    form: Form,
    /// Without an address for a new person.
    person: json::Person,
    managed: ManagedPerson,
    /// The aliases, without the domain of the main address.
    other_numbers: String,
    /// Of the record, so that the form overwrites no later change.
    revision: String,
    /// The directory has the accounts of phones.
    has_accounts: bool,
    /// The page is about the visitor.
    is_own: bool,
    example: String,
    departments: Vec<v1::Department>,
    /// The entries that the field of the merge suggests.
    similar: Vec<json::Person>,
    phones: Vec<v1::Phone>,
    /// The id, the pass and its begin.
    sessions: Vec<(String, v1::Pass, Moment)>,
}

#[derive(Template)]
#[template(path = "admin/erase.html")]
struct ErasePage {
    frame: Frame,
    form: Form,
    person: json::Person,
    tokens_left: String,
}

#[derive(Template)]
#[template(path = "admin/merge.html")]
struct MergePage {
    frame: Frame,
    form: Form,
    person: json::Person,
    other: json::Person,
    merged: json::Merged,
}

impl MergePage {
    fn entries(&self) -> [(Phrase, &json::Person); 3] {
        [
            (t("admin-merge-this"), &self.person),
            (t("admin-merge-other"), &self.other),
            (t("admin-merge-after"), &self.merged.person),
        ]
    }

    /// Returns the `effects` of the API in the language of the page. The API sends them only as English sentences.
    fn effects(&self) -> Vec<Phrase> {
        let (one, other, result) = (&self.person, &self.other, &self.merged.person);
        let moving = if one.address == self.merged.former_address { one } else { other };
        let mut effects = vec![
            t("admin-merge-stays").with("role", role_label(result.role.as_str())),
            t("admin-merge-moves"),
            t("admin-merge-colleagues"),
            t("admin-merge-frees"),
        ];
        if (one.has_password && other.has_password) || (!one.issuer.is_empty() && !other.issuer.is_empty()) {
            effects.push(t("admin-merge-two-logins"));
        }
        if moving.has_sip_password {
            effects.push(t("admin-merge-phone"));
        }
        if result.sip_login_closed {
            effects.push(t("admin-merge-closed"));
        }
        if result.blocked {
            effects.push(t("admin-merge-blocked"));
        }
        let with_addresses =
            |effect: Phrase| effect.with("kept", &result.address).with("former", &moving.address);
        effects.into_iter().map(with_addresses).collect()
    }
}

impl Editor for PersonEditor {
    async fn show(visit: &Visit, mut form: Form) -> Answer {
        let (service, caller, frame) = (visit.service(), visit.caller(), visit.visitor.frame());
        let of = visit.query.get("of");
        let example = format!("101@{}", visit.domain());
        let address = service.addresses.user_for(caller, if of.is_empty() { &example } else { of })?;
        let mut details = service.people.get(caller, &address).await?;
        // The example address of a new person may belong to a stored person.
        let edited = record(&details).filter(|_| !of.is_empty());
        let revision = edited.map(|person| person.revision.to_string()).unwrap_or_default();
        let mut managed = ManagedPerson::default();
        let mut sessions = Vec::new();
        let mut similar = Vec::new();
        if !of.is_empty() {
            managed = ManagedPerson::of(details.person.take().ok_or_else(|| missing("person", of))?);
            let person = managed.person.clone();
            if !visit.query.get("erase").is_empty() {
                let tokens_left = service
                    .credentials
                    .tokens_left_by(caller, catalogue::Maker::Person(&person.address))
                    .await;
                return answer(form, |form| ErasePage { frame, form, person, tokens_left });
            }
            if !visit.query.get("merge").is_empty() {
                match preview_merge(visit, &PresentityKey::restored(&person.address)).await {
                    Ok((other, merged)) => {
                        return answer(form, |form| MergePage { frame, form, person, other, merged });
                    }
                    Err(error) => form = Form::refused(Fields::default(), error),
                }
            }
            let search = person.name.split(' ').next_back().unwrap_or_default().to_owned();
            let request =
                v1::FindPeopleRequest { search, limit: MAX_SUGGESTIONS as u32, ..Default::default() };
            similar.extend(
                service.people.find(caller, request).await?.people.into_iter().map(json::Person::from),
            );
            similar.retain(|other| other.address != person.address);
            let credentials =
                service.credentials.sessions(caller, &PresentityKey::restored(&person.address)).await?;
            let row = |credential: v1::Pass| {
                (catalogue::credential_id(&credential), credential.clone(), Moment::of(credential.began))
            };
            sessions = credentials.into_iter().rev().map(row).collect();
        }
        let request = v1::FindPeopleRequest { limit: 1, ..Default::default() };
        let mut departments = service.people.find(caller, request).await?.departments;
        departments.truncate(MAX_SUGGESTIONS);
        let v1::PersonDetails { has_accounts, phones, .. } = details;
        answer(form, |form| PersonPage {
            frame,
            form,
            person: managed.person.clone(),
            other_numbers: other_numbers(&managed.person),
            is_own: caller.own_address().is_some_and(|own| own.as_str() == managed.person.address),
            managed,
            revision,
            has_accounts,
            example: if service.addresses.only_domain(caller).is_some() { "101".to_owned() } else { example },
            departments,
            similar,
            phones,
            sessions,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let (service, caller) = (visit.service(), visit.caller());
        if visit.query.get("of").is_empty() {
            let mut typed = fields.get("address").to_owned();
            // Among several domains, an extension is in the domain that the page names.
            if service.addresses.only_domain(caller).is_none()
                && !visit.query.get("domain").is_empty()
                && let Ok(extension) = sheets::typed_extension(&typed)
                && !extension.contains('@')
            {
                typed = format!("{extension}@{}", visit.domain());
            }
            return save(visit, &service.addresses.new_address(caller, &typed)?, fields, true).await;
        }
        let address = holder(visit, fields).await?;
        let page = [("of", address.as_str())];
        match fields.get("do") {
            "invite" => {
                let code = service.credentials.invite(caller, &address).await?.secret;
                let notice = t("admin-person-invited");
                let mut form = Form::noting(notice);
                form.secret = format!("{}/invitation?code={code}", visit.visitor.base_url());
                form.warning = service.credentials.account_warning_for(address.as_str()).await;
                Ok(Outcome::Show(Box::new(form)))
            }
            "log-out" => {
                let id = Some(fields.get("session")).filter(|id| !id.is_empty());
                service.credentials.end_sessions(caller, &address, id).await?;
                Ok(Outcome::done(Done::LoggedOut, PATH, &page))
            }
            "reset" => {
                let fields = v1::PersonFields {
                    address: address.to_string(),
                    resets_login: true,
                    ..Default::default()
                };
                let warning = service.people.set(caller, fields, false, Precondition::NONE).await?.warning;
                if !warning.is_empty() {
                    return Ok(Outcome::saved(&warning, PATH, &page));
                }
                Ok(Outcome::done(Done::Reset, PATH, &page))
            }
            "renumber" => {
                let extension = json::NewExtension {
                    to: fields.get("to").to_owned(),
                    swap: !fields.get("swap").is_empty(),
                };
                let changed =
                    service.people.renumber(caller, &address, extension, Precondition::NONE).await?;
                let person = json::Person::from(changed.person.unwrap_or_default());
                Ok(Outcome::done(Done::Renumbered, PATH, &[("of", &person.address)]))
            }
            "merge" => {
                let (other, _) = preview_merge(visit, &address).await?;
                if other.id != fields.get("other") {
                    let error = t("admin-merge-other-holder").with("address", &other.address);
                    return Err(ApiError::conflict(error, t("admin-merge-read-again")));
                }
                let merge = json::MergeWith { with: other.address, preview: false };
                let merged = json::Merged::from(
                    service.people.merge(caller, &address, merge, Precondition::NONE).await?,
                );
                Ok(Outcome::done(Done::Merged, PATH, &[("of", &merged.person.address)]))
            }
            "erase" => {
                let erasure = service.people.erase(caller, &address, Precondition::NONE).await?;
                let done = match erasure.is_finished {
                    _ if erasure.has_account => Done::Returning,
                    _ if erasure.is_unchecked => Done::Unchecked,
                    true if erasure.has_pbx => Done::AtPbx,
                    true => Done::Erased,
                    false => Done::Erasing,
                };
                Ok(Outcome::done(done, "/admin", &[]))
            }
            _ => save(visit, &address, fields, false).await,
        }
    }
}

pub async fn export(visit: Visit) -> Answer {
    let address = visit.service().addresses.user_for(visit.caller(), visit.query.get("of"))?;
    Ok(export_person(&visit.visitor.pages.service, visit.caller(), &address).await?)
}

/// Returns the entry that `merge` in the query names, and what a merge with that entry would keep.
async fn preview_merge(visit: &Visit, address: &PresentityKey) -> ApiResult<(json::Person, json::Merged)> {
    let people = &visit.service().people;
    let merge = json::MergeWith { with: other_entry(visit, address).await?, preview: true };
    let merged = json::Merged::from(people.merge(visit.caller(), address, merge, Precondition::NONE).await?);
    let other = if merged.former_address == address.as_str() {
        &merged.person.address
    } else {
        &merged.former_address
    };
    let details = people.get(visit.caller(), &PresentityKey::restored(other)).await?;
    Ok((details.person.unwrap_or_default().into(), merged))
}

/// Returns the address of the only other entry with the typed name or mail address, or else the typed text.
async fn other_entry(visit: &Visit, own: &PresentityKey) -> ApiResult<String> {
    let typed = visit.query.get("merge").trim();
    // A search for 10 would find 101.
    if !typed.starts_with(char::is_alphabetic) {
        return Ok(typed.to_owned());
    }
    let request =
        v1::FindPeopleRequest { search: typed.replace(['(', ')'], ""), limit: 3, ..Default::default() };
    let found = visit.service().people.find(visit.caller(), request).await?;
    let addresses = found.people.into_iter().filter_map(|shown| Some(shown.person?.address));
    match &addresses.filter(|address| address != own.as_str()).collect::<Vec<_>>()[..] {
        [only] => Ok(only.clone()),
        _ => Ok(typed.to_owned()),
    }
}

/// Returns the label of a field. A text without a translation keeps its English label.
fn label_of(field: &PersonText) -> String {
    String::from(match field.key {
        "name" => t("admin-name"),
        "department" => t("admin-department"),
        "email" => t("admin-mail"),
        _ => return field.label.to_owned(),
    })
}

fn other_numbers(person: &json::Person) -> String {
    let own_domain = format!("@{}", catalogue::domain_of(&person.address));
    // Another text without its domain could be read as a range, or as a number with separators.
    let is_plain = |user: &&str| notation::normalise_number(user).as_deref() == Some(*user);
    let aliases = person
        .addresses
        .iter()
        .map(|alias| alias.strip_suffix(&own_domain).filter(is_plain).unwrap_or(alias));
    aliases.collect::<Vec<_>>().join(", ")
}

/// Returns the main address of the person whom the form was shown for. The address may have another holder by now.
async fn holder(visit: &Visit, fields: &Fields) -> ApiResult<PresentityKey> {
    let (service, caller, of) = (visit.service(), visit.caller(), visit.query.get("of"));
    let details = service.people.get(caller, &service.addresses.user_for(caller, of)?).await?;
    let person = record(&details).ok_or_else(|| missing("person", of))?;
    if u64::from_str_radix(fields.get("id"), 16) != Ok(person.id) {
        let error = t("admin-person-other-holder").with("address", of);
        return Err(ApiError::conflict(error, t("admin-person-open-again")));
    }
    if fields.all("revision").any(|shown| shown.parse() != Ok(person.revision)) {
        let error = t("admin-person-changed").with("address", of);
        return Err(ApiError::conflict(error, t("admin-person-open-again")));
    }
    Ok(PresentityKey::restored(&person.address))
}

async fn save(visit: &Visit, address: &PresentityKey, typed: &Fields, is_new: bool) -> ApiResult<Outcome> {
    let text = |name| typed.all(name).next().map(str::to_owned);
    let mut fields = v1::PersonFields {
        address: address.to_string(),
        // The form repeats the role, which must not allow a SIP password that another person may have.
        role: text("role").filter(|role| Some(role) != text("closed_role").as_ref()),
        addresses: text("addresses").map(|typed| v1::Addresses { addresses: texts(&typed) }),
        login: text("login"),
        sip_password: text("sip_password").filter(|password| !password.is_empty()),
        ..json::SetPerson::of_texts(|field| text(field.key)).into()
    };
    let is_checked = |name| !typed.get(name).is_empty();
    fields.is_blocked = is_checked("may_block").then(|| is_checked("blocked"));
    // The form has a field for the login only where the directory has the accounts.
    if fields.login.is_some() {
        (fields.is_blocked, fields.publishes_for_domain) =
            (Some(is_checked("blocked")), Some(is_checked("publishes")));
        if is_checked("no_account") {
            fields.sip_password = Some(String::new());
        }
    }
    let people = &visit.service().people;
    let condition = unchanged_since(typed.get("revision").parse().ok());
    let warning = people.set(visit.caller(), fields, is_new, &condition).await?.warning;
    Ok(Outcome::saved(&warning, PATH, &[("of", address.as_str())]))
}
