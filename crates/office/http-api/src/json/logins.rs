//! How the people of a tenant log in, and invitations for many people.

use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Health, typed};

/// How the people of a tenant log in to the pages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TenantLogin {
    pub required: WeakestLogin,
    /// A mail address in these domains leads to the OpenID provider of this tenant.
    pub mail_domains: Vec<String>,
    /// A mail address in these domains identifies a person even if the provider has not verified the address.
    pub trusts_mail: bool,
    /// Of the OpenID provider: the result of the last log-in, or of the test when the provider was saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub health: Option<Health>,
}

/// An absent field stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetTenantLogin {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub required: Option<WeakestLogin>,
    /// Only for operators.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "typed::given_texts")]
    pub mail_domains: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusts_mail: Option<bool>,
}

text_enum! {
    /// The weakest log-in that opens the pages. `password` is that of the pages, and excludes the passwords of phones.
    WeakestLogin {
        Any = "any",
        Password = "password",
        SingleSignOn = "single-sign-on",
    }
}

/// The body of `POST /v1/invitations`. Of the chosen people, those who have no log-in of the pages are invited.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewInvitations {
    /// Only the people of this domain. An operator who serves several domains must name the domain or the tenant.
    pub domain: String,
    /// Only the people of this department.
    pub department: String,
    /// Also the people who have an open invitation. Their earlier links stop working.
    pub again: bool,
    /// The URL at which people reach the pages. The default is that of the request.
    pub base_url: String,
}

/// The answer to `POST /v1/invitations`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MadeInvitations {
    pub invitations: Vec<MadeInvitation>,
    /// Who was left out, and the remedy.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MadeInvitation {
    pub name: String,
    /// Empty if the directory has no mail address.
    pub email: String,
    pub extension: String,
    pub department: String,
    pub address: String,
    /// It works once.
    pub link: String,
    #[schema(format = DateTime)]
    pub ends: String,
}

impl TenantLogin {
    pub fn of(shown: &v1::ShownTenant) -> TenantLogin {
        let policy = shown.tenant.as_ref().and_then(|tenant| tenant.login.clone()).unwrap_or_default();
        TenantLogin {
            required: catalogue::required_login_name(policy.required()).into(),
            mail_domains: policy.mail_domains,
            trusts_mail: policy.trusts_mail,
            health: shown.issuer_health.clone().map(Into::into),
        }
    }
}

impl From<SetTenantLogin> for v1::LoginPolicyChange {
    fn from(set: SetTenantLogin) -> v1::LoginPolicyChange {
        v1::LoginPolicyChange {
            required: set.required.map(Into::into),
            mail_domains: set.mail_domains.map(|addresses| v1::Addresses { addresses }),
            trusts_mail: set.trusts_mail,
        }
    }
}
