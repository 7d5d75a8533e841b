//! Log-ins to the pages without the SIP password: a password of the pages, and OpenID Connect.
//!
//! | file | what |
//! |---|---|
//! | `passwords` | which passwords are accepted, and their Argon2 hashes |
//! | `workers` | runs hashes and long searches on a few blocking threads |
//! | `providers` | the code flow with an OpenID provider |
//! | `id_token` | the checks of an ID token |
//! | `signatures` | the algorithms of ID tokens, on `ring` |
//! | `accounts` | which person or tenant a log-in means, and when an identity is bound to a person |
//! | `health` | whether the provider of each tenant works |
//! | `failures` | the summaries of failed log-ins for the audit log |

use reasons::Reason;

mod accounts;
mod failures;
mod health;
mod id_token;
mod passwords;
mod providers;
mod signatures;
mod workers;

pub use accounts::{bind, invited, password_users, tenant_for};
pub use failures::FailedLogins;
pub use health::IssuerHealth;
pub use passwords::{check_new_password, hash_password, verify_password};
pub use providers::{ProvenUser, Providers};
pub use workers::Workers;

/// Why a log-in or a new password is refused. People read these texts on the pages.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum LoginRefusal {
    WrongPassword,
    WeakPassword(Reason),
    InvitationGone,
    Blocked,
    Overloaded,
    NoIssuer,
    TenantAmbiguous,
    StateUnmatched,
    /// The provider cannot be reached, or its answer fails a check.
    Provider(Reason),
    /// What the browser has brought back is wrong. Any visitor can cause this, so it is no fault of the provider.
    AnswerInvalid(Reason),
    MailUnverified,
    MailUnmatched(String),
    PersonBound(String),
    MailDisputed(String),
    IdentityTaken,
}

impl LoginRefusal {
    pub fn reason(&self) -> Reason {
        match self {
            LoginRefusal::WrongPassword => reasons::login_wrong(),
            LoginRefusal::WeakPassword(value) => value.clone(),
            LoginRefusal::InvitationGone => reasons::login_invitation_gone(),
            LoginRefusal::Blocked => reasons::login_blocked(),
            LoginRefusal::Overloaded => reasons::login_overloaded(),
            LoginRefusal::NoIssuer => reasons::login_no_issuer(),
            LoginRefusal::TenantAmbiguous => reasons::login_ambiguous(),
            LoginRefusal::StateUnmatched => reasons::login_unmatched(),
            LoginRefusal::Provider(value) | LoginRefusal::AnswerInvalid(value) => {
                reasons::login_provider().because(value.clone())
            }
            LoginRefusal::MailUnverified => reasons::login_unverified(),
            LoginRefusal::MailUnmatched(value) => reasons::login_mail_unknown(&value),
            LoginRefusal::PersonBound(value) => reasons::login_person_bound(&value),
            LoginRefusal::MailDisputed(value) => {
                format!("an import has left open which person has the mail address {value}").into()
            }
            LoginRefusal::IdentityTaken => reasons::login_identity_taken(),
        }
    }

    pub fn remedy(&self) -> Reason {
        match self {
            Self::WrongPassword => reasons::login_check_both(),
            Self::WeakPassword(_) => reasons::login_choose_another(),
            Self::InvitationGone => reasons::login_new_invitation(),
            Self::Blocked => reasons::login_ask(),
            Self::Overloaded => reasons::login_in_seconds(),
            Self::NoIssuer | Self::TenantAmbiguous => reasons::login_name_company(),
            Self::StateUnmatched => reasons::login_begin_again(),
            Self::Provider(_) | Self::AnswerInvalid(_) => {
                reasons::login_try_again().and(reasons::login_show_text())
            }
            Self::MailUnverified | Self::MailUnmatched(_) | Self::PersonBound(_) | Self::MailDisputed(_) => {
                reasons::login_ask_invitation()
            }
            Self::IdentityTaken => reasons::login_other_account(),
        }
    }
}

/// Returns the refusal for a fault of the provider. The text may quote the provider, so it is shortened.
fn provider_fault(text: impl AsRef<str>) -> LoginRefusal {
    LoginRefusal::Provider(one_line(text).into())
}

fn one_line(text: impl AsRef<str>) -> String {
    const MAX_TEXT: usize = 400;
    let letters = text.as_ref().chars().map(|letter| if letter.is_control() { ' ' } else { letter });
    letters.take(MAX_TEXT).collect()
}
