//! The attributes of a user as the client sent them, and their changes by PUT and PATCH (RFC 7644 section 3.5).
//!
//! A client compares what it reads with what it has sent, so no value is normalised here. Attributes that the schema lacks are ignored:
//! Entra's default mapping has postal addresses, and Okta always sends a password.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::ScimType::{InvalidSyntax, InvalidValue, Mutability, NoTarget};
use super::filter::{AttributePath, boolean};
use super::schema::{Attribute, AttributeKind, ENTERPRISE_SCHEMA, USER, USER_SCHEMA};
use super::{Object, ScimError};

/// The size of the stored JSON of a user, in bytes.
const MAX_STORED: usize = 4_096;
/// The values of a multi-valued attribute.
const MAX_ENTRIES: usize = 16;
/// One text, in bytes. With the other limits it bounds the work of a request before the result is checked.
const MAX_TEXT: usize = 512;
/// The operations of a PATCH, and the members of a resource.
const MAX_OPERATIONS: usize = 100;

/// Has only attributes of the schema, with its spelling and types, and no empty values.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UserAttributes(Object);

/// The attributes that a client requests or excludes (RFC 7644 section 3.9).
pub struct Projection {
    requested: Option<Vec<AttributePath>>,
    excluded: Vec<AttributePath>,
}

#[derive(Clone, Copy, PartialEq)]
enum PatchOperation {
    Add,
    Replace,
    Remove,
}

impl UserAttributes {
    /// Returns the defaults of a new user.
    pub fn active() -> UserAttributes {
        UserAttributes(Object::from_iter([("active".to_owned(), Value::Bool(true))]))
    }

    pub fn restored(stored: &[u8]) -> UserAttributes {
        UserAttributes(serde_json::from_slice(stored).unwrap_or_default())
    }

    pub fn deactivated(&self) -> UserAttributes {
        let mut next = self.clone();
        next.0.insert("active".to_owned(), Value::Bool(false));
        next
    }

    /// Sets the dates of `meta` if the attributes differ from `before`. `now` is in milliseconds since 1970.
    pub fn dated(mut self, before: &UserAttributes, now: u64) -> UserAttributes {
        if self != *before {
            let now = http_api::json::date(now);
            let created = before.get("meta")["created"].as_str().unwrap_or(&now);
            self.0.insert("meta".to_owned(), json!({ "created": created, "lastModified": now }));
        }
        self
    }

    pub fn encoded(&self) -> Vec<u8> {
        json!(self.0).to_string().into_bytes()
    }

    /// Returns `null` for an attribute without a value.
    pub fn get(&self, name: &str) -> &Value {
        self.0.get(name).unwrap_or(&Value::Null)
    }

    pub fn resource(&self, id: &str, location: &str) -> Value {
        let mut schemas = vec![USER_SCHEMA];
        if self.0.contains_key(ENTERPRISE_SCHEMA) {
            schemas.push(ENTERPRISE_SCHEMA);
        }
        let mut resource = Value::Object(self.0.clone());
        resource["schemas"] = schemas.into();
        resource["id"] = id.into();
        resource["meta"]["resourceType"] = "User".into();
        resource["meta"]["location"] = location.into();
        resource
    }

    /// Returns the attributes after a PUT. An omitted `active` stays, so that an omission ends no block.
    pub fn replaced(&self, sent: &Object) -> Result<UserAttributes, ScimError> {
        check_operations(sent.len())?;
        let mut next = self.clone();
        next.0.retain(|name, _| name == "active" || name == "meta");
        next.apply_members(PatchOperation::Replace, sent)?;
        next.checked()
    }

    /// Returns the attributes after all operations of a PATCH.
    pub fn patched(&self, sent: &Object) -> Result<UserAttributes, ScimError> {
        let operations = member(sent, "Operations").and_then(Value::as_array).filter(|list| !list.is_empty());
        let operations = operations.ok_or_else(|| bad_patch("the request has no Operations"))?;
        check_operations(operations.iter().map(weight).sum())?;
        let mut next = self.clone();
        for operation in operations {
            next.apply_operation(
                operation.as_object().ok_or_else(|| bad_patch("an operation is no object"))?,
            )?;
        }
        if next.get("userName").is_null() {
            return Err(Mutability.because("userName is required", "replace it, or delete the user"));
        }
        next.checked()
    }

    fn apply_operation(&mut self, sent: &Object) -> Result<(), ScimError> {
        let name = member(sent, "op").and_then(Value::as_str).unwrap_or_default();
        let operation = match &*name.to_ascii_lowercase() {
            "add" => PatchOperation::Add,
            "replace" => PatchOperation::Replace,
            "remove" => PatchOperation::Remove,
            _ => return Err(bad_patch(&format!("{name:?} is not add, replace or remove"))),
        };
        if operation != PatchOperation::Remove && !sent.keys().any(|key| key.eq_ignore_ascii_case("value")) {
            return Err(bad_patch("an operation has no value"));
        }
        let value = member(sent, "value").unwrap_or(&Value::Null);
        let Some(path) = member(sent, "path") else {
            if operation == PatchOperation::Remove {
                return Err(NoTarget.because("remove has no path", "name the attribute"));
            }
            let members =
                value.as_object().ok_or_else(|| bad_patch("a value without a path is no object"))?;
            return self.apply_members(operation, members);
        };
        match AttributePath::parse(path.as_str().unwrap_or_default())? {
            Some(path) if path.attribute.is_read_only() => {
                Err(Mutability.because("id and meta are read-only", "leave them out"))
            }
            Some(path) => self.apply(operation, &path, value),
            None => Ok(()),
        }
    }

    /// Reads the name of each member as a path, because Entra sends `{"name.givenName": "Anna"}`.
    fn apply_members(&mut self, operation: PatchOperation, members: &Object) -> Result<(), ScimError> {
        for (name, value) in members {
            if let Some(path) = AttributePath::parse(name)?.filter(|path| !path.attribute.is_read_only()) {
                self.apply(operation, &path, value)?;
            }
        }
        Ok(())
    }

    fn apply(
        &mut self,
        operation: PatchOperation,
        path: &AttributePath,
        value: &Value,
    ) -> Result<(), ScimError> {
        let name = path.attribute.name;
        let stored = self.0.entry(name).or_insert(Value::Null);
        let assigned = if operation == PatchOperation::Remove { &Value::Null } else { value };
        if !matches!(path.attribute.kind, AttributeKind::MultiValued(_)) {
            return assign_at(path, stored, assigned);
        }
        let before = stored.as_array().cloned().unwrap_or_default();
        let mut entries = if path.filter.is_some() || path.sub_attribute.is_some() {
            with_selected_changed(before.clone(), operation, path, assigned)?
        } else {
            with_entries_changed(before.clone(), operation, path.attribute, value)?
        };
        if entries.len() > MAX_ENTRIES {
            return Err(
                InvalidValue.above_limit(format!("{name} has more than {MAX_ENTRIES} values"), "send fewer")
            );
        }
        // A new primary value takes that mark from the other values (RFC 7644 section 3.5.2).
        let is_primary = |entry: &Value| entry["primary"] == true;
        if let Some(primary) = entries.iter().position(|entry| is_primary(entry) && !before.contains(entry)) {
            for (place, entry) in entries.iter_mut().enumerate() {
                if place != primary && is_primary(entry) {
                    entry["primary"] = Value::Bool(false);
                }
            }
        }
        *stored = entries.into();
        Ok(())
    }

    fn checked(mut self) -> Result<UserAttributes, ScimError> {
        for entries in self.0.values_mut().filter_map(Value::as_array_mut) {
            entries.retain(|entry| !entry["value"].is_null());
        }
        self.0.retain(|_, value| prune(value));
        if self.get("userName").is_null() {
            return Err(
                InvalidValue.because("userName is missing", "send the name with which the user logs in")
            );
        }
        if self.encoded().len() > MAX_STORED {
            let reason = format!("the attributes of the user have more than {MAX_STORED} bytes");
            return Err(InvalidValue.above_limit(reason, "send fewer or shorter values"));
        }
        Ok(self)
    }
}

impl Projection {
    pub fn of(parameters: &Object) -> Projection {
        let [requested, excluded] = ["attributes", "excludedAttributes"].map(|parameter| {
            let texts = member(parameters, parameter).into_iter().flat_map(as_list).filter_map(Value::as_str);
            texts
                .flat_map(|text| text.split(','))
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .collect::<Vec<_>>()
        });
        let paths = |names: &[&str]| -> Vec<AttributePath> {
            let paths = names.iter().filter_map(|name| AttributePath::parse(name).ok().flatten());
            // Without repetitions the schema limits the work for each user.
            let keyed = paths.map(|path| {
                ((path.attribute.name, path.sub_attribute.map(|attribute| attribute.name)), path)
            });
            keyed.collect::<BTreeMap<_, _>>().into_values().collect()
        };
        Projection {
            requested: (!requested.is_empty()).then(|| paths(&requested)),
            excluded: paths(&excluded),
        }
    }

    pub fn apply(&self, mut resource: Value) -> Value {
        for attribute in USER.iter().filter(|attribute| attribute.name != "id") {
            if let Some(value) = resource.get_mut(attribute.name) {
                self.clear_hidden(attribute.name, value);
            }
        }
        prune(&mut resource);
        resource
    }

    fn clear_hidden(&self, name: &str, value: &mut Value) {
        match value {
            Value::Array(entries) => entries.iter_mut().for_each(|entry| self.clear_hidden(name, entry)),
            Value::Object(members) => members.retain(|sub_name, _| self.shows(name, sub_name)),
            _ if self.shows(name, "") => {}
            _ => *value = Value::Null,
        }
    }

    fn shows(&self, name: &str, sub_name: &str) -> bool {
        let covers = |path: &AttributePath| {
            path.attribute.name == name
                && path.sub_attribute.is_none_or(|attribute| attribute.name == sub_name)
        };
        self.requested.as_ref().is_none_or(|paths| paths.iter().any(covers))
            && !self.excluded.iter().any(covers)
    }
}

/// Returns a member that is not `null`. Names are compared without case (RFC 7643 section 2.1).
pub fn member<'o>(object: &'o Object, name: &str) -> Option<&'o Value> {
    object
        .iter()
        .find(|(key, value)| key.eq_ignore_ascii_case(name) && !value.is_null())
        .map(|(_, value)| value)
}

/// Returns the values of a multi-valued attribute, which a client may send without the array.
pub fn as_list(value: &Value) -> &[Value] {
    match value {
        Value::Array(entries) => entries,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}

/// Returns how many operations an operation counts as: each member of its value is applied separately.
fn weight(operation: &Value) -> usize {
    let members = operation.as_object().and_then(|operation| member(operation, "value")?.as_object());
    members.map_or(1, |members| members.len().max(1))
}

fn check_operations(count: usize) -> Result<(), ScimError> {
    if count > MAX_OPERATIONS {
        let reason = format!("the request has more than {MAX_OPERATIONS} operations or attributes");
        return Err(InvalidValue.above_limit(reason, "send fewer"));
    }
    Ok(())
}

fn with_entries_changed(
    mut entries: Vec<Value>,
    operation: PatchOperation,
    attribute: &Attribute,
    sent: &Value,
) -> Result<Vec<Value>, ScimError> {
    if operation == PatchOperation::Replace || sent.is_null() {
        entries.clear();
    }
    for value in as_list(sent) {
        let mut entry = Value::Null;
        assign(attribute, &mut entry, value)?;
        if operation == PatchOperation::Remove {
            entries.retain(|other| other["value"] != entry["value"]);
        } else if let Some(same) = entries
            .iter_mut()
            .find(|other| other["value"] == entry["value"] && other["type"] == entry["type"])
        {
            assign(attribute, same, value)?;
        } else {
            entries.push(entry);
        }
        // The caller refuses the result, so the other values need no work.
        if entries.len() > MAX_ENTRIES {
            break;
        }
    }
    Ok(entries)
}

fn with_selected_changed(
    mut entries: Vec<Value>,
    operation: PatchOperation,
    path: &AttributePath,
    value: &Value,
) -> Result<Vec<Value>, ScimError> {
    // Entra sets the first work number by `phoneNumbers[type eq "work"].value`, so the filter describes a new entry.
    if !value.is_null() && !entries.iter().any(|entry| path.selects(entry)) {
        let equalities = path.filter.iter().flat_map(|filter| filter.equalities());
        let members = equalities.map(|(inner, wanted)| (inner.attribute.name.to_owned(), wanted.clone()));
        let entry = Value::Object(members.collect());
        if !path.selects(&entry) {
            let reason = format!("no value of {} matches the filter", path.attribute.name);
            return Err(NoTarget.because(reason, "add the value first"));
        }
        entries.push(entry);
    }
    for entry in entries.iter_mut().filter(|entry| path.selects(entry)) {
        if operation == PatchOperation::Replace && path.sub_attribute.is_none() {
            *entry = Value::Null;
        }
        assign_at(path, entry, value)?;
    }
    entries.retain(|entry| !entry.is_null());
    Ok(entries)
}

fn assign_at(path: &AttributePath, stored: &mut Value, value: &Value) -> Result<(), ScimError> {
    match path.sub_attribute {
        Some(sub_attribute) => assign(path.attribute, stored, &json!({ sub_attribute.name: value })),
        None => assign(path.attribute, stored, value),
    }
}

/// Checks and stores a single value. The sub-attributes that a complex value does not name stay.
fn assign(attribute: &Attribute, stored: &mut Value, value: &Value) -> Result<(), ScimError> {
    let invalid =
        |remedy: &str| InvalidValue.because(format!("{} cannot be {value}", attribute.name), remedy);
    if value.as_str().is_some_and(|text| text.len() > MAX_TEXT) {
        return Err(InvalidValue
            .above_limit(format!("{} has more than {MAX_TEXT} bytes", attribute.name), "shorten it"));
    }
    let is_empty = value.is_null() || value.as_str().is_some_and(|text| text.trim().is_empty());
    *stored = match attribute.kind {
        _ if is_empty => Value::Null,
        AttributeKind::Text | AttributeKind::ExactText | AttributeKind::DateTime => {
            value.as_str().ok_or_else(|| invalid("send a string"))?.into()
        }
        AttributeKind::Boolean => boolean(value).ok_or_else(|| invalid("send true or false"))?.into(),
        AttributeKind::Complex(table) | AttributeKind::MultiValued(table) => {
            let mut members = stored.as_object().cloned().unwrap_or_default();
            for (name, value) in value.as_object().ok_or_else(|| invalid("send an object"))? {
                if let Some(known) = Attribute::named(table, name) {
                    assign(known, members.entry(known.name).or_insert(Value::Null), value)?;
                }
            }
            Value::Object(members)
        }
    };
    Ok(())
}

/// Removes the empty parts of a value. Returns whether anything is left.
fn prune(value: &mut Value) -> bool {
    match value {
        Value::Array(entries) => {
            entries.retain_mut(prune);
            !entries.is_empty()
        }
        Value::Object(members) => {
            members.retain(|_, value| prune(value));
            !members.is_empty()
        }
        _ => !value.is_null(),
    }
}

fn bad_patch(reason: &str) -> ScimError {
    InvalidSyntax
        .because(reason, r#"send {"Operations": [{"op": "replace", "path": "active", "value": false}]}"#)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ScimType::InvalidPath;

    #[test]
    fn only_attributes_of_the_schema_are_stored() {
        let sent = json!({ "id": "7", "USERNAME": "Bo", "password": "secret", "groups": [], "name": { "middleName": "X" } });

        let user = anna().replaced(sent.as_object().unwrap()).unwrap();

        assert_eq!(json!(user.0), json!({ "userName": "Bo", "active": true }));
    }

    #[test]
    fn each_form_of_entra_and_okta_deactivates() {
        for operation in [
            json!({ "op": "Replace", "path": "active", "value": "False" }),
            json!({ "op": "replace", "path": "active", "value": false }),
            json!({ "op": "replace", "value": { "active": false } }),
        ] {
            assert_eq!(patched(json!([operation])).unwrap().get("active"), &json!(false));
        }
    }

    #[test]
    fn the_paths_of_entra_change_add_and_remove_values() {
        let user = patched(json!([
            { "op": "Add", "path": "emails[type eq \"work\"].Value", "value": "New@acme.test" },
            { "op": "Replace", "path": "phoneNumbers[type eq \"work\"].value", "value": "101" },
            { "op": "Add", "path": "phoneNumbers[type eq \"fax\"].value", "value": "109" },
            { "op": "Remove", "path": "phoneNumbers[type eq \"fax\"].value" },
            { "op": "Add", "path": "addresses[type eq \"work\"].postalCode", "value": "1010" },
            { "op": "Add", "path": format!("{ENTERPRISE_SCHEMA}:manager"), "value": "7" },
            { "op": "replace", "value": { "name.familyName": "Lind", format!("{ENTERPRISE_SCHEMA}:department"): "Sales" } },
        ]));

        let expected = json!({
            "userName": "anna",
            "active": true,
            "name": { "givenName": "Anna", "familyName": "Lind" },
            "emails": [{ "type": "work", "value": "New@acme.test", "primary": true }],
            "phoneNumbers": [{ "type": "work", "value": "101" }],
            ENTERPRISE_SCHEMA: { "department": "Sales" },
        });
        assert_eq!(json!(user.unwrap().0), expected);
    }

    #[test]
    fn a_repeated_addition_leaves_one_primary_value() {
        let add =
            json!({ "op": "add", "path": "emails", "value": [{ "value": "b@acme.test", "primary": true }] });

        let user = patched(json!([add, add])).unwrap();

        let marks: Vec<_> =
            as_list(user.get("emails")).iter().map(|entry| entry["primary"].as_bool()).collect();
        assert_eq!(marks, [Some(false), Some(true)]);
    }

    #[test]
    fn only_a_change_moves_the_last_modification() {
        let before = anna().dated(&UserAttributes::default(), 0);
        let after = |op: &str, path: &str| {
            let sent = json!({ "Operations": [{ "op": op, "path": path, "value": { "type": "work", "value": "a@acme.test" } }] });
            before.patched(sent.as_object().unwrap()).unwrap().dated(&before, 1_000)
        };

        let replaced = after("replace", "emails[primary eq true]");

        assert_eq!(after("add", "emails"), before);
        assert!(replaced.get("emails")[0]["primary"].is_null());
        assert_eq!(replaced.get("meta")["created"], "1970-01-01T00:00:00.000Z");
        assert_eq!(replaced.get("meta")["lastModified"], "1970-01-01T00:00:01.000Z");
    }

    #[test]
    fn each_wrong_operation_has_its_type_of_error() {
        let many: Vec<_> = (0..MAX_ENTRIES).map(|number| json!({ "value": number.to_string() })).collect();

        for (operation, expected) in [
            (json!({ "op": "move", "path": "active", "value": true }), InvalidSyntax),
            (json!({ "op": "replace", "path": "active" }), InvalidSyntax),
            (json!({ "op": "remove" }), NoTarget),
            (json!({ "op": "replace", "path": "emails[type co \"z\"].value", "value": "a@b" }), NoTarget),
            (json!({ "op": "remove", "path": "userName" }), Mutability),
            (json!({ "op": "replace", "path": "id", "value": "7" }), Mutability),
            (json!({ "op": "remove", "path": "emails[type eq" }), InvalidPath),
            (json!({ "op": "replace", "path": "active", "value": "no" }), InvalidValue),
            (json!({ "op": "replace", "path": "name", "value": "Anna" }), InvalidValue),
            (json!({ "op": "add", "path": "emails", "value": many }), InvalidValue),
            (json!({ "op": "add", "path": "displayName", "value": "a".repeat(MAX_STORED) }), InvalidValue),
        ] {
            assert_eq!(patched(json!([operation])).unwrap_err().scim_type, Some(expected), "{operation}");
        }
    }

    #[test]
    fn the_limits_hold_for_members_and_for_values_that_a_later_operation_removes() {
        let members: Object = (0..=MAX_OPERATIONS).map(|number| (format!("a{number}"), json!(1))).collect();
        let long = json!({ "op": "add", "path": "displayName", "value": "a".repeat(MAX_TEXT + 1) });
        let large: Vec<_> =
            (0..10).map(|digit| json!({ "value": digit.to_string().repeat(MAX_TEXT) })).collect();

        assert!(patched(json!([{ "op": "add", "value": members }])).is_err());
        assert!(patched(json!([long, { "op": "remove", "path": "displayName" }])).is_err());
        assert!(patched(json!([{ "op": "add", "path": "emails", "value": large }])).is_err());
    }

    #[test]
    fn a_projection_keeps_the_id_and_the_requested_parts() {
        let parameters =
            json!({ "attributes": "name,emails.value", "excludedAttributes": ["id", "name.givenName"] });

        let shown = Projection::of(parameters.as_object().unwrap()).apply(anna().resource("7", "/Users/7"));

        let expected = json!({ "schemas": [USER_SCHEMA], "id": "7", "name": { "familyName": "Berg" }, "emails": [{ "value": "a@acme.test" }] });
        assert_eq!(shown, expected);
    }

    fn anna() -> UserAttributes {
        let sent = json!({
            "userName": "anna",
            "name": { "givenName": "Anna", "familyName": "Berg" },
            "emails": [{ "type": "work", "value": "a@acme.test", "primary": true }],
        });
        UserAttributes::active().replaced(sent.as_object().unwrap()).unwrap()
    }

    fn patched(operations: Value) -> Result<UserAttributes, ScimError> {
        anna().patched(json!({ "Operations": operations }).as_object().unwrap())
    }
}
