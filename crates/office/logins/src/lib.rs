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
pub enum LoginRefusal {
    #[error("the account or the password is wrong")]
    WrongPassword,
    #[error("{0}")]
    WeakPassword(String),
    #[error(
        "the invitation was used, was replaced by a newer one, is older than 7 days, or has ended with the rights of its maker"
    )]
    InvitationGone,
    #[error("you are blocked, or your address has no account for phones")]
    Blocked,
    #[error("too many log-ins are being checked")]
    Overloaded,
    #[error("single sign-on is not set up for this name")]
    NoIssuer,
    #[error("this mail address does not identify your company")]
    TenantAmbiguous,
    #[error("the answer of the provider belongs to no log-in that this browser began in the last 10 minutes")]
    StateUnmatched,
    /// The provider cannot be reached, or its answer fails a check.
    #[error("single sign-on failed: {0}")]
    Provider(String),
    /// What the browser has brought back is wrong. Any visitor can cause this, so it is no fault of the provider.
    #[error("single sign-on failed: {0}")]
    AnswerInvalid(String),
    #[error("the provider knows you, but names no verified mail address")]
    MailUnverified,
    #[error(
        "the provider knows you as {0}, but no person of the directory has this mail address, or several have it"
    )]
    MailUnmatched(String),
    #[error("the person with the mail address {0} logs in with another account of the provider")]
    PersonBound(String),
    #[error("an import has left open which person has the mail address {0}")]
    MailDisputed(String),
    #[error("this account of the provider belongs to another person")]
    IdentityTaken,
}

impl LoginRefusal {
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::WrongPassword => "check both",
            Self::WeakPassword(_) => "choose another one, such as a few words",
            Self::InvitationGone => "log in, or ask your administrator for a new invitation",
            Self::Blocked => "ask your administrator",
            Self::Overloaded => "try again in a few seconds",
            Self::NoIssuer | Self::TenantAmbiguous => {
                "write your address or the name of your company, or log in with a password"
            }
            Self::StateUnmatched => "begin the log-in again",
            Self::Provider(_) | Self::AnswerInvalid(_) => {
                "try again; if that fails too, show this text to your administrator"
            }
            Self::MailUnverified | Self::MailUnmatched(_) | Self::PersonBound(_) | Self::MailDisputed(_) => {
                "ask your administrator for an invitation"
            }
            Self::IdentityTaken => "log in there with another account, or ask your administrator",
        }
    }
}

/// Returns the refusal for a fault of the provider. The text may quote the provider, so it is shortened.
fn provider_fault(text: impl AsRef<str>) -> LoginRefusal {
    LoginRefusal::Provider(one_line(text))
}

fn one_line(text: impl AsRef<str>) -> String {
    const MAX_TEXT: usize = 400;
    let letters = text.as_ref().chars().map(|letter| if letter.is_control() { ' ' } else { letter });
    letters.take(MAX_TEXT).collect()
}
