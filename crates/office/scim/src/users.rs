//! The users of one tenant. Each write is one row of an import, so the reconciliation decides which person it describes.
//!
//! A user is a person with a record of the supplier SCIM. Its `id` outlasts a change of the extension, a merge and a successor.

use std::sync::Arc;

use api::clients::caller::{Caller, Door};
use api::error::ApiError;
use api::managers::clock;
use api::server::base_path::BaseUrl;
use api::service::ApiService;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use proto::{Right, v1};
use provisioning::{RowAction, ScimNumber, ScimUser};
use serde_json::Value;
use tracing::debug;

use super::filter::Filter;
use super::resource::{UserAttributes, as_list};
use super::schema::ENTERPRISE_SCHEMA;
use super::{Object, ROOT, ScimError, ScimType};

/// The users that a filter is applied to, if no index selects them.
const MAX_SCANNED: u32 = 2_000;
/// The attempts of a write while other writes change the same person.
const MAX_ATTEMPTS: usize = 4;

/// The users that the token of a request opens.
pub struct Users {
    /// The URL below which the resources are.
    pub root: String,
    service: Arc<ApiService>,
    caller: Caller,
    /// For new users whose `userName` has no domain of the tenant.
    domain: String,
}

struct StoredUser {
    id: u64,
    revision: u64,
    address: String,
    attributes: UserAttributes,
    /// The attributes of a return that waits for an answer. Later requests build on these. Otherwise a provider that repeats only the
    /// activation would give the leaver's role to the newcomer.
    waiting: Option<UserAttributes>,
}

impl FromRequestParts<Arc<ApiService>> for Users {
    type Rejection = ScimError;

    async fn from_request_parts(parts: &mut Parts, service: &Arc<ApiService>) -> Result<Users, ScimError> {
        let guest = Caller::guest(&parts.extensions)?.through(Door::Scim);
        let caller = service.gate.identify(&parts.headers, guest).await?;
        let rights = caller
            .rights
            .as_ref()
            .ok_or_else(|| ApiError::unauthorized("SCIM needs the token of a tenant"))?;
        service.gate.access.scope(Right::Administer("requests of SCIM"), &caller)?;
        let domain = rights.domains().first().cloned().ok_or_else(|| {
            let hint = "make a token with `vedette ctl token add NAME --role scim --scope TENANT`";
            ApiError::forbidden("the token of an operator names no tenant", hint)
        })?;
        let Ok(BaseUrl(base)) = BaseUrl::from_request_parts(parts, service).await;
        Ok(Users { root: base + ROOT, service: service.clone(), caller, domain })
    }
}

impl Users {
    /// Returns a page of the resources that match, and the number of all matches.
    pub async fn find(
        &self,
        filter: Option<&Filter>,
        offset: u32,
        count: u32,
    ) -> Result<(Vec<Value>, usize), ScimError> {
        let resource = |user: StoredUser| self.resource(user.id, &user.attributes);
        let Some(filter) = filter else {
            // The limit 0 would request a whole page.
            let (users, total) = self.look_up(v1::ScimLookup::default(), offset, count.max(1)).await?;
            return Ok((users.into_iter().take(count as usize).map(resource).collect(), total));
        };
        let (users, total) = self.look_up(lookup_for(filter), 0, MAX_SCANNED).await?;
        if total > users.len() {
            let reason = format!("the filter would read more than {MAX_SCANNED} users");
            return Err(
                ScimType::TooMany.above_limit(reason, "compare userName, externalId or emails with eq")
            );
        }
        let matches: Vec<_> = users.into_iter().map(resource).filter(|user| filter.matches(user)).collect();
        let total = matches.len();
        Ok((matches.into_iter().skip(offset as usize).take(count as usize).collect(), total))
    }

    pub async fn read(&self, id: &str) -> Result<Value, ScimError> {
        let user = self.stored(id).await?;
        Ok(self.resource(user.id, &user.attributes))
    }

    /// Returns the id of the new user.
    pub async fn create(&self, attributes: &UserAttributes) -> Result<u64, ScimError> {
        attributes.check_extension(&UserAttributes::default())?;
        let user_name = attributes.text("userName").to_lowercase();
        let domain = catalogue::domain_of(&user_name);
        let is_own = self.caller.rights.as_ref().is_some_and(|rights| rights.has_domain(domain));
        let row = attributes.user().creation(if is_own { domain } else { &self.domain });
        match self.reconcile(row.clone()).await {
            // The manager has aborted the write, because another write has changed the person at that address.
            Err(refusal) if refusal.error.status() == StatusCode::BAD_GATEWAY => self.reconcile(row).await,
            created => created,
        }
    }

    /// Applies a request to the stored attributes, and returns the resource. Begins again if another write came between.
    pub async fn change(
        &self,
        id: &str,
        sent: &Object,
        apply: fn(&UserAttributes, &Object) -> Result<UserAttributes, ScimError>,
    ) -> Result<Value, ScimError> {
        let mut user = self.stored(id).await?;
        for _ in 0..MAX_ATTEMPTS {
            let attributes = apply(user.waiting.as_ref().unwrap_or(&user.attributes), sent)?
                .dated(&user.attributes, clock::now().0);
            let Err(refusal) = self.update(&user, &attributes).await else {
                return Ok(self.resource(user.id, &attributes));
            };
            // The write may have been stored, so a later refusal would not be true.
            if refusal.error.status() == StatusCode::GATEWAY_TIMEOUT {
                return Err(refusal);
            }
            let Ok(newest) = self.stored(id).await else { return Err(refusal) };
            // A row that waits at the user's own address changes the revision, and would do so in each attempt.
            let waits = refusal.error.status() == StatusCode::CONFLICT
                && refusal.scim_type.is_none()
                && newest.address == user.address
                && newest.attributes.encoded() == user.attributes.encoded();
            if waits || newest.revision == user.revision {
                // A leaver must lose the access even if another attribute of the request is refused.
                if attributes.is_active() == Some(false) && user.attributes.is_active() != Some(false) {
                    let inactive = user.attributes.deactivated().dated(&user.attributes, clock::now().0);
                    self.update(&newest, &inactive).await?;
                }
                return Err(refusal);
            }
            debug!(id, "Repeating a SCIM write, because the person has changed");
            user = newest;
        }
        Err(ApiError::busy("other requests are changing this user", "send the request again").into())
    }

    pub async fn remove(&self, id: &str) -> Result<(), ScimError> {
        let user = self.stored(id).await?;
        // A later user with the same mail address and name may be another person. Entra's `externalId` is reused with the mail address.
        let role = Some(catalogue::role_name(v1::Role::User).to_owned());
        let fields =
            Some(v1::PersonFields { address: user.address, role, resets_login: true, ..Default::default() });
        self.reconcile(v1::ImportRow {
            line: 1,
            fields,
            person: user.id,
            is_removal: true,
            ..Default::default()
        })
        .await?;
        Ok(())
    }

    pub fn resource(&self, id: u64, attributes: &UserAttributes) -> Value {
        attributes.resource(&format!("{id:016x}"), &self.location(id))
    }

    pub fn location(&self, id: u64) -> String {
        format!("{}/Users/{id:016x}", self.root)
    }

    async fn update(&self, user: &StoredUser, attributes: &UserAttributes) -> Result<u64, ScimError> {
        self.reconcile(user.row(attributes)?).await
    }

    async fn stored(&self, id: &str) -> Result<StoredUser, ScimError> {
        let number = person_id(id).ok_or_else(|| ScimError::not_found(id))?;
        let (mut users, _) = self.look_up(v1::ScimLookup { id: number, ..Default::default() }, 0, 1).await?;
        users.pop().ok_or_else(|| ScimError::not_found(id))
    }

    async fn look_up(
        &self,
        lookup: v1::ScimLookup,
        offset: u32,
        limit: u32,
    ) -> Result<(Vec<StoredUser>, usize), ScimError> {
        let request = v1::FindPeopleRequest { scim: Some(lookup), offset, limit, ..Default::default() };
        let found = self.service.people.find(&self.caller, request).await?;
        let users = found.people.iter().filter_map(|shown| StoredUser::of(shown.person.as_ref()?));
        Ok((users.collect(), found.count as usize))
    }

    /// Stores a row, and returns the id of its person.
    async fn reconcile(&self, row: v1::ImportRow) -> Result<u64, ScimError> {
        let request = v1::ImportRequest {
            source: v1::ImportSource::Scim.into(),
            rows: vec![row],
            domain: self.domain.clone(),
            ..Default::default()
        };
        let mut import = match self.service.imports.import(&self.caller, request).await {
            Err(error) if error.status() == StatusCode::CONFLICT => {
                return Err(ScimError { error, scim_type: Some(ScimType::Uniqueness) });
            }
            import => import?,
        };
        import.finish().await?;
        let planned = import.plan.rows.pop().unwrap_or_default();
        if matches!(
            RowAction::named(&planned.action),
            Some(RowAction::Add | RowAction::Change | RowAction::Same)
        ) {
            return Ok(planned.person);
        }
        let reason = format!("{}: {}", planned.address, planned.detail.trim_end_matches(['?', '.']));
        let hint = "an administrator answers on the page People, or with `vedette ctl people questions`; afterwards repeat the request only if the user lacks its change";
        Err(ApiError::conflict(reason, hint).into())
    }
}

impl StoredUser {
    fn of(person: &v1::Person) -> Option<StoredUser> {
        let id = catalogue::succession::scim_id(person)?;
        let record = catalogue::supplier_record(person, catalogue::SCIM)?;
        let returning = person
            .waiting
            .as_ref()
            .filter(|row| row.question.as_ref().is_some_and(|question| question.unblocks));
        let waiting = returning.and_then(|row| row.record.as_ref()).filter(|record| record.resource_id == id);
        Some(StoredUser {
            id,
            revision: person.revision,
            address: person.address.clone(),
            attributes: UserAttributes::restored(&record.attributes),
            waiting: waiting.map(|record| UserAttributes::restored(&record.attributes)),
        })
    }

    /// Returns the row that gives this user new attributes.
    fn row(&self, after: &UserAttributes) -> Result<v1::ImportRow, ScimError> {
        after.check_extension(&self.attributes)?;
        let mut before = self.attributes.user();
        // The person is blocked while the return waits.
        if self.waiting.is_some() {
            before.is_active = Some(false);
        }
        Ok(v1::ImportRow { revision: self.revision, ..after.user().change(&before, self.id, &self.address) })
    }
}

/// What the attributes mean for the person.
impl UserAttributes {
    fn user(&self) -> ScimUser {
        ScimUser {
            user_name: self.text("userName").to_owned(),
            external_id: self.text("externalId").to_owned(),
            name: self.name(),
            department: self.department(),
            email: self.email(),
            number: self.number(),
            is_active: self.is_active(),
            attributes: self.encoded(),
        }
    }

    /// Refuses a new extension that cannot be read. A leaver must lose the access all the same.
    fn check_extension(&self, before: &UserAttributes) -> Result<(), ScimError> {
        let is_new = before.extension() != self.extension() || before.is_active() == Some(false);
        match self
            .extension()
            .filter(|_| is_new && self.is_active() != Some(false))
            .map(sheets::marked_extension)
        {
            Some(Err(bad)) => {
                Err(ScimType::InvalidValue
                    .because(format!("the extension {bad}"), "correct it in phoneNumbers"))
            }
            _ => Ok(()),
        }
    }

    fn text(&self, name: &str) -> &str {
        self.get(name).as_str().unwrap_or_default().trim()
    }

    fn is_active(&self) -> Option<bool> {
        self.get("active").as_bool()
    }

    fn name(&self) -> Option<String> {
        let name = self.get("name");
        if let Some(whole) = self.get("displayName").as_str().or(name["formatted"].as_str()) {
            return Some(whole.to_owned());
        }
        let parts: Vec<_> =
            ["givenName", "familyName"].into_iter().filter_map(|part| name[part].as_str()).collect();
        (!parts.is_empty()).then(|| parts.join(" "))
    }

    fn department(&self) -> Option<String> {
        self.get(ENTERPRISE_SCHEMA)["department"].as_str().map(str::to_owned)
    }

    fn email(&self) -> Option<String> {
        let entries = as_list(self.get("emails"));
        let primary = entries.iter().find(|entry| entry["primary"] == true);
        let entry = primary.or(self.entry("emails", "work")).or(entries.first());
        // The import of a file also takes the principal name of a user without a mailbox. That of a guest has `#EXT#`.
        let is_mail = |name: &&str| {
            name.split('@').map(str::is_empty).eq([false, false]) && !name.contains([' ', ',', ';', '#'])
        };
        let user_name = Some(self.text("userName")).filter(is_mail);
        entry.and_then(|entry| entry["value"].as_str()).or(user_name).map(str::to_owned)
    }

    fn extension(&self) -> Option<&str> {
        let number = self.entry("phoneNumbers", "extension")?["value"].as_str()?;
        Some(number.trim().trim_start_matches("tel:"))
    }

    /// A work number has an extension as `101`, `+1 555 0100 x101` or `tel:+1-555-0100;ext=101`.
    fn number(&self) -> Option<ScimNumber> {
        if let Some(typed) = self.extension() {
            return sheets::marked_extension(typed).ok().map(ScimNumber::Extension);
        }
        let number = sheets::business_phone(self.entry("phoneNumbers", "work")?["value"].as_str()?).ok()?;
        if (1..=notation::MAX_EXTENSION_DIGITS).contains(&number.len()) {
            return Some(ScimNumber::Work(number));
        }
        number.starts_with('+').then_some(ScimNumber::Public(number))
    }

    fn entry(&self, name: &str, kind: &str) -> Option<&Value> {
        let has_kind =
            |entry: &&Value| entry["type"].as_str().is_some_and(|text| text.eq_ignore_ascii_case(kind));
        as_list(self.get(name)).iter().find(has_kind)
    }
}

/// Returns the lookup that finds the candidates of a filter by an index; an empty lookup finds all users.
fn lookup_for(filter: &Filter) -> v1::ScimLookup {
    let mut lookup = v1::ScimLookup::default();
    for (path, value) in filter.equalities() {
        let text = value.as_str().unwrap_or_default().trim().to_owned();
        match (path.attribute.name, path.sub_attribute.map(|attribute| attribute.name)) {
            ("id", _) => lookup.id = person_id(&text).unwrap_or(u64::MAX),
            ("userName", _) => lookup.user_name = text,
            ("externalId", _) => lookup.external_id = text,
            ("emails", None | Some("value")) => lookup.email = text.to_lowercase(),
            _ => {}
        }
    }
    lookup
}

fn person_id(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|id| *id != 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_extension_or_work_number_moves_the_person() {
        for (present, kind, number, expected) in [
            ("anna", "work", "101", "101"),
            ("anna", "work", "+1 555 0100 x101", "101"),
            ("anna", "work", "tel:+1-555-0100;ext=007", "007"),
            ("anna", "work", "+49 30 220 1102", "anna"),
            ("anna", "extension", "-101", "101"),
            ("anna", "extension", "101@acme.test", "101"),
            ("anna", "mobile", "101", "anna"),
            ("100", "extension", "101", "101"),
            ("100", "extension", "Ext. 204", "204"),
            ("100", "extension", "x203", "203"),
            ("100", "work", "101", "101"),
        ] {
            let after = attributes(json!({ "phoneNumbers": [{ "type": kind, "value": number }] }));

            let row = user(present, json!({})).row(&after).unwrap();

            assert_eq!(row.is_extension, present != expected, "{number}");
            assert_eq!(row.fields.unwrap().address, format!("{expected}@acme.test"));
        }
    }

    #[test]
    fn repeated_values_undo_no_block_and_no_move_by_an_administrator() {
        let user = user("100", json!({ "phoneNumbers": [{ "type": "extension", "value": "101" }] }));

        let row = user.row(&user.attributes).unwrap();

        assert_eq!((row.is_extension, row.fields.unwrap().is_blocked), (false, None));
    }

    #[test]
    fn an_extension_that_comes_with_a_block_is_applied_at_the_return() {
        let with = |active: bool| json!({ "active": active, "phoneNumbers": [{ "type": "extension", "value": "101" }] });

        let block = user("100", json!({})).row(&attributes(with(false))).unwrap().fields.unwrap();
        let unblock = user("100", with(false)).row(&attributes(with(true))).unwrap().fields.unwrap();

        assert_eq!((&*block.address, block.is_blocked), ("100@acme.test", Some(true)));
        assert_eq!((&*unblock.address, unblock.is_blocked), ("101@acme.test", Some(false)));
    }

    #[test]
    fn a_new_inactive_user_only_reports_its_extension() {
        let leaver =
            attributes(json!({ "active": false, "phoneNumbers": [{ "type": "extension", "value": "101" }] }));

        let row = leaver.user().creation("acme.test");

        assert!(!row.is_extension && row.other_address == "anna@acme.test");
        assert_eq!(row.fields.unwrap().address, "101@acme.test");
    }

    #[test]
    fn a_removed_attribute_empties_its_text() {
        let row = user("100", json!({ "department": "Sales" })).row(&attributes(json!({}))).unwrap();

        assert_eq!(row.fields.unwrap().department.as_deref(), Some(""));
    }

    fn user(name: &str, sent: Value) -> StoredUser {
        StoredUser {
            id: 7,
            revision: 1,
            address: format!("{name}@acme.test"),
            attributes: attributes(sent),
            waiting: None,
        }
    }

    fn attributes(mut sent: Value) -> UserAttributes {
        sent["userName"] = "anna".into();
        UserAttributes::active().replaced(sent.as_object().unwrap()).unwrap()
    }
}
