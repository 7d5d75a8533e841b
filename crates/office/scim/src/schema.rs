//! The attributes that are stored of a user, and the documents that announce them (RFC 7643 sections 5 to 7).

use serde_json::{Value, json};

use self::AttributeKind::{Boolean, Complex, DateTime, ExactText, MultiValued, Text};
use super::MAX_RESULTS;

pub const USER_SCHEMA: &str = "urn:ietf:params:scim:schemas:core:2.0:User";
pub const ENTERPRISE_SCHEMA: &str = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User";

pub struct Attribute {
    pub name: &'static str,
    pub kind: AttributeKind,
    description: &'static str,
}

#[derive(Clone, Copy)]
pub enum AttributeKind {
    /// Compared without case.
    Text,
    ExactText,
    /// In UTC with milliseconds, so that the order of the texts is that of the times.
    DateTime,
    Boolean,
    Complex(&'static [Attribute]),
    MultiValued(&'static [Attribute]),
}

/// The members of a resource. In JSON the extension has the form of a complex attribute, so it is a row of this table.
pub const USER: &[Attribute] = &[
    attribute("id", ExactText, ""),
    attribute("meta", Complex(META), ""),
    attribute("externalId", ExactText, ""),
    attribute("userName", Text, "Unique in the tenant. Gives a user without an extension the SIP address."),
    attribute("displayName", Text, "The name on phones and pages."),
    attribute("name", Complex(NAME), "Used if there is no displayName."),
    attribute("active", Boolean, "False blocks the user."),
    attribute(
        "emails",
        MultiValued(ENTRY),
        "The primary address, else that for work, finds an existing person.",
    ),
    attribute("phoneNumbers", MultiValued(ENTRY), "The number of the type extension is the SIP address."),
    attribute(ENTERPRISE_SCHEMA, Complex(ENTERPRISE), ""),
];
/// The rows of [`USER`] that its schema does not list (RFC 7643 section 3.1).
const UNLISTED: [&str; 4] = ["id", "meta", "externalId", ENTERPRISE_SCHEMA];

const META: &[Attribute] = &[
    attribute("resourceType", ExactText, ""),
    attribute("location", ExactText, ""),
    attribute("created", DateTime, ""),
    attribute("lastModified", DateTime, ""),
];
const NAME: &[Attribute] = &[
    attribute("formatted", Text, "The whole name."),
    attribute("givenName", Text, "The given name."),
    attribute("familyName", Text, "The family name."),
];
const ENTRY: &[Attribute] = &[
    attribute("value", Text, "The address or the number."),
    attribute("type", Text, "The use, such as work."),
    attribute("primary", Boolean, "Marks the preferred value."),
];
const ENTERPRISE: &[Attribute] =
    &[attribute("department", Text, "The department, which is also a list for phones.")];

const fn attribute(name: &'static str, kind: AttributeKind, description: &'static str) -> Attribute {
    Attribute { name, kind, description }
}

impl Attribute {
    pub fn named(table: &'static [Attribute], name: &str) -> Option<&'static Attribute> {
        table.iter().find(|attribute| attribute.name.eq_ignore_ascii_case(name))
    }

    pub fn is_read_only(&self) -> bool {
        matches!(self.name, "id" | "meta")
    }

    pub fn sub_attributes(&self) -> &'static [Attribute] {
        match self.kind {
            Complex(table) | MultiValued(table) => table,
            Text | ExactText | DateTime | Boolean => &[],
        }
    }

    fn definition(&self) -> Value {
        let is_user_name = self.name == "userName";
        let uniqueness = if is_user_name { "server" } else { "none" };
        let data_type = match self.kind {
            Text | ExactText => "string",
            DateTime => "dateTime",
            Boolean => "boolean",
            Complex(_) | MultiValued(_) => "complex",
        };
        let mut definition = json!({
            "name": self.name,
            "type": data_type,
            "description": self.description,
            "multiValued": matches!(self.kind, MultiValued(_)),
            "required": is_user_name,
            "caseExact": matches!(self.kind, ExactText),
            "mutability": "readWrite",
            "returned": "default",
            "uniqueness": uniqueness,
        });
        if !self.sub_attributes().is_empty() {
            definition["subAttributes"] = definitions(self.sub_attributes());
        }
        definition
    }
}

pub fn service_provider_config(root: &str) -> Value {
    json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ServiceProviderConfig"],
        "patch": { "supported": true },
        "filter": { "supported": true, "maxResults": MAX_RESULTS },
        "bulk": { "supported": false, "maxOperations": 0, "maxPayloadSize": 0 },
        "changePassword": { "supported": false },
        "sort": { "supported": false },
        "etag": { "supported": false },
        "authenticationSchemes": [
            { "type": "oauthbearertoken", "name": "Bearer token", "description": "A tenant's token with the role scim." }
        ],
        "meta": { "resourceType": "ServiceProviderConfig", "location": format!("{root}/ServiceProviderConfig") },
    })
}

pub fn resource_types(root: &str) -> Vec<Value> {
    vec![json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ResourceType"],
        "id": "User",
        "name": "User",
        "endpoint": "/Users",
        "schema": USER_SCHEMA,
        "schemaExtensions": [{ "schema": ENTERPRISE_SCHEMA, "required": false }],
        "meta": { "resourceType": "ResourceType", "location": format!("{root}/ResourceTypes/User") },
    })]
}

pub fn schemas(root: &str) -> Vec<Value> {
    let schema = |id: &str, name: &str, table: &[Attribute]| {
        json!({
            "schemas": ["urn:ietf:params:scim:schemas:core:2.0:Schema"],
            "id": id,
            "name": name,
            "attributes": definitions(table),
            "meta": { "resourceType": "Schema", "location": format!("{root}/Schemas/{id}") },
        })
    };
    vec![schema(USER_SCHEMA, "User", USER), schema(ENTERPRISE_SCHEMA, "EnterpriseUser", ENTERPRISE)]
}

fn definitions(table: &[Attribute]) -> Value {
    table.iter().filter(|attribute| !UNLISTED.contains(&attribute.name)).map(Attribute::definition).collect()
}
