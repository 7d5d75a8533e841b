//! Stored tokens, invitations, sessions, and the audit log.

use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::typed;

/// `GET /v1/tokens`, oldest first. The tokens of the settings are not listed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StoredTokens {
    pub tokens: Vec<StoredToken>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StoredToken {
    pub id: String,
    pub name: String,
    pub role: TokenRole,
    /// A tenant or a domain; the address of a user; empty for the roles `operator` and `usage`.
    pub scope: String,
    /// As in the request that made the token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub colleagues: bool,
    /// As in the request that made the token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub notes: bool,
    #[schema(format = DateTime)]
    pub created: String,
    pub created_by: String,
    /// Absent for a token without an end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub ends: Option<String>,
    /// The secret. Only the answer that makes the token has it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub token: String,
    /// Of a new token: it ends earlier than requested. Of a revoked token: the tokens that it made.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

/// The body of `POST /v1/tokens`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// 1 to 64 characters; the audit log shows it.
    pub name: String,
    pub role: TokenRole,
    /// A tenant or a domain, which may be left out if the maker has only one; the address of a user; none for `operator` and `usage`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub scope: String,
    /// For the role `user`: the token also reads the states of other people, as the phone of that user sees them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub colleagues: bool,
    /// For the role `screen`: the token reads the notes of people although `manager.hide_notes_on_screens` is on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub notes: bool,
    /// A time, or a date in UTC, which includes its day. Without `ends` and `expires` the token has no end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<String>,
    /// Instead of `ends`: seconds from now. A text may have units, as `"90d"`.
    #[serde(default, deserialize_with = "typed::seconds")]
    pub expires: u64,
}

/// The answer to `POST /v1/people/{address}/invitation`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PersonInvited {
    pub address: String,
    /// The page at which the person sets a password, at the host of the request. It works once.
    pub link: String,
    /// The secret in the link.
    pub code: String,
    #[schema(format = DateTime)]
    pub ends: String,
}

/// The sessions of a person's browsers, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PersonSessions {
    pub sessions: Vec<PersonSession>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PersonSession {
    pub id: String,
    /// How the person logged in.
    pub login: String,
    /// The address of the browser.
    pub client: String,
    #[schema(format = DateTime)]
    pub began: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub ends: Option<String>,
}

/// `GET /v1/audit`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Audit {
    /// Only changes of the directory are audited, because `manager.audit` is off.
    pub partial: bool,
    /// Newest first.
    pub entries: Vec<AuditedChange>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditedChange {
    #[schema(format = DateTime)]
    pub at: String,
    /// An address, `token NAME`, `operator`, or the name of a job.
    pub who: String,
    pub door: AuditDoor,
    /// The address of the client.
    pub client: String,
    #[schema(examples("call-rules changed"))]
    pub what: String,
    /// An address, `@domain`, or the name of a tenant, a token or a connector.
    pub whom: String,
    pub detail: String,
    /// The domain whose administrators read the entry; empty if only operators do.
    pub domain: String,
    /// The names of `who` and `whom`; empty unless these are people who are still in the directory.
    #[serde(default)]
    pub who_name: String,
    #[serde(default)]
    pub whom_name: String,
}

text_enum! {
    /// What a token may do within its scope.
    TokenRole {
        User = "user",
        Reception = "reception",
        Screen = "screen",
        Scim = "scim",
        Usage = "usage",
        Pbx = "pbx",
        Administrator = "administrator",
        Operator = "operator",
    }
}

text_enum! {
    /// The interface through which a change came.
    AuditDoor {
        Page = "page",
        Api = "api",
        Ctl = "ctl",
        Grpc = "grpc",
        Xcap = "xcap",
        Scim = "scim",
        Phone = "phone",
        Accounts = "accounts",
        Manager = "manager",
    }
}

impl From<v1::Pass> for StoredToken {
    fn from(credential: v1::Pass) -> StoredToken {
        StoredToken {
            id: catalogue::credential_id(&credential),
            role: catalogue::role_name(credential.role()).into(),
            name: credential.name,
            scope: if credential.address.is_empty() { credential.scope } else { credential.address },
            colleagues: credential.sees_colleagues,
            notes: credential.sees_notes,
            created: date(credential.began),
            created_by: credential.origin,
            ends: (credential.ends > 0).then(|| date(credential.ends)),
            token: String::new(),
            warning: String::new(),
        }
    }
}

impl From<v1::Pass> for PersonSession {
    fn from(credential: v1::Pass) -> PersonSession {
        let id = catalogue::credential_id(&credential);
        let began = date(credential.began);
        let ends = (credential.ends > 0).then(|| date(credential.ends));
        PersonSession { id, login: credential.name, client: credential.origin, began, ends }
    }
}

impl From<v1::AuditLine> for AuditedChange {
    fn from(line: v1::AuditLine) -> AuditedChange {
        let v1::AuditEntry { who, door, client, what, whom, detail, domain } = line.entry.unwrap_or_default();
        let (at, who_name, whom_name) = (date(line.at), line.who_name, line.whom_name);
        AuditedChange { at, who, door: door.into(), client, what, whom, detail, domain, who_name, whom_name }
    }
}

/// Writes milliseconds since 1970 as in RFC 3339.
pub fn date(at: u64) -> String {
    format!("{:.3}", Timestamp(at).date())
}
