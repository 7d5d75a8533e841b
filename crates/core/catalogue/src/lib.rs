//! The replicated records that all groups read: tenants with their domains, people, their tokens, invitations and sessions, and the
//! documents of domains.
//!
//! One group stores the whole [`Catalogue`], so one log decides who has an address. The planning of imports is in the crate `provisioning`.
//!
//! | file | what |
//! |---|---|
//! | `records` | the replicated records, and the changes of them |
//! | `documents` | the rules of domains, the connectors and the PBXs, which the catalogue has beside the people |
//! | `layered` | the rule that the settings win over the catalogue |
//! | `name_map` | maps whose versions share their entries, and name the changed ones |
//! | `records/search`, `naming` | people by name and department, and the lists that follow from them |
//! | `words` | when a name or a number matches a search |
//! | `tenancy` | the tenants and domains of the catalogue together with those of the settings |
//! | `tenancy/domain_table`, `tenancy/watching` | the tenant of each domain; which tenants may watch which, and whom a change concerns |
//! | `tenancy/limits`, `tenancy/standing` | the operator's limits for a tenant; its suspension and its removal |
//! | `tenancy/usage`, `records/usage` | what each tenant has used on each day |
//! | `person`, `account` | from what was typed to a record; the HA1s of phones |
//! | `texts` | the table of the texts that describe a person |
//! | `vouching` | what the registrations at a PBX that vouches would change |
//! | `renumbering`, `records/renumbering` | the plan that gives people other main addresses, and its stages |
//! | `merging`, `records/merging` | one entry from two entries of a person |
//! | `audit` | what the audit log says about a change of a person |
//! | `succession` | the ids of suppliers, names and desks, and what the next holder of an address does not inherit |
//! | `credentials` | tokens, invitations and sessions, and the rights of their users |
//! | `login_policy` | the weakest log-in that a tenant accepts, and its mail domains |
//! | `mailboxes` | whom a mail address identifies that several people have |
//! | `makers` | who made a token or an invitation, and what ends with that maker |

mod account;
mod audit;
mod credentials;
mod documents;
mod layered;
mod login_policy;
mod mailboxes;
mod makers;
mod merging;
mod name_map;
mod naming;
mod person;
mod records;
mod renumbering;
mod roles;
pub mod succession;
mod tenancy;
#[cfg(test)]
mod testing;
mod texts;
mod vouching;
mod words;

pub use account::{ha1s, has_lost_account, has_lost_sip_password, is_blocked, stored_ha1s};
pub use audit::{PersonChange, audit_entry};
pub use credentials::credential_id;
pub use documents::CatalogueDocuments;
pub use layered::Layered;
pub use login_policy::{BY_SINGLE_SIGN_ON, OWN_LOCK_OUT, login_changes, required_login_name};
pub use mailboxes::has_mail_as_user_name;
pub use makers::Maker;
pub use merging::{MAX_PAIRS, MergePlan, person_card};
pub use name_map::NameMap;
pub use person::{Continuity, Editor, SOURCE_NOTES, changed, differences, number, shown};
use placement::PresentityKey;
use proto::v1;
use reasons::Reason;
pub use records::search::{LIST_PREFIXES, PeopleQuery, is_list_name, list_address};
pub use records::{
    Catalogue, CatalogueNews, CatalogueRefusal, Renumbering, RenumberingStage, RightsVersion, names,
};
pub use renumbering::{RenumberingPlan, renumbering_entries};
pub use roles::{role_name, role_of};
pub use succession::{SCIM, supplier_record};
pub use tenancy::{Configured, DomainTable, DomainUsage, PeopleRoom, Tenancy, TenantChanges};
pub use texts::{PERSON_TEXTS, PersonText, PersonTextKind, email, text};
pub use vouching::{HIDDEN_BY_LIST, PhoneEvidence};
pub use words::{Words, fold, slug};

/// The name of a session that began with the password of the person's phones.
pub const BY_SIP_PASSWORD: &str = "phone's password";

/// See [`for_one_tenant`].
const ONE_TENANT: &str = "tenant:";

/// Why a request about people is refused: the value with the reason, and the remedy.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{fault}: {remedy}")]
pub struct BadChange {
    pub kind: BadChangeKind,
    pub fault: Reason,
    pub remedy: Reason,
}

impl BadChange {
    /// Returns the fault and the remedy in one sentence.
    pub fn reason(self) -> Reason {
        self.fault.because(self.remedy)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum BadChangeKind {
    Invalid,
    /// The rights of the client do not cover the change.
    Forbidden,
    Missing,
    /// Another record prevents the change.
    Conflict,
    /// The condition of the write is false.
    ConditionUnmet,
    /// The tenant is suspended.
    Suspended,
    /// The tenant has reached its limit of people.
    PeopleLimit,
}

impl BadChangeKind {
    pub fn because(self, fault: impl Into<Reason>, remedy: impl Into<Reason>) -> BadChange {
        BadChange { kind: self, fault: fault.into(), remedy: remedy.into() }
    }
}

/// Returns the key whose group stores the catalogue. No address has the key, because the key has no `@`.
pub fn catalogue_key() -> PresentityKey {
    PresentityKey::restored("roster:")
}

/// Returns the key under which the history has the audit log.
pub fn audit_key() -> PresentityKey {
    PresentityKey::restored("audit:")
}

/// Returns whether the rights of a client cover a domain.
pub fn covers(rights: &v1::ConnectorRights, domain: &str) -> bool {
    covers_all(rights) || rights.domains.iter().any(|own| own == domain)
}

/// Returns whether a client is the operator, and has not limited the request to a tenant.
pub fn covers_all(rights: &v1::ConnectorRights) -> bool {
    rights.is_operator && rights.domains.is_empty()
}

/// Returns the operator's rights for `FindTenants`, limited to the tenant with this name or domain. The prefix is in no domain, so a manager
/// of level 5 finds no tenant, and the caller then asks for all tenants.
pub fn for_one_tenant(name: &str) -> v1::ConnectorRights {
    v1::ConnectorRights { is_operator: true, domains: vec![[ONE_TENANT, name].concat()] }
}

pub fn domain_of(address: &str) -> &str {
    address.rsplit_once('@').map_or("", |(_, domain)| domain)
}

pub fn change(kind: v1::catalogue_change::Kind) -> v1::CatalogueChange {
    v1::CatalogueChange { kind: Some(kind) }
}
