//! The flags of `vedette ctl tenant set` about log-ins, and how a tenant shows them.

use clap::builder::{BoolishValueParser, PossibleValuesParser, TypedValueParser};
use http_api::json::{HealthStatus, SetTenantLogin, TenantLogin, WeakestLogin};

use super::list_flag;

#[derive(Debug, Default, clap::Args)]
pub struct LoginFlags {
    /// The weakest log-in that opens the pages; `password` excludes the passwords of phones
    #[arg(long, value_name = "LOGIN", value_parser = PossibleValuesParser::new(WeakestLogin::NAMES).map(WeakestLogin::from))]
    require_login: Option<WeakestLogin>,
    /// The mail domains that the tenant owns; only for operators
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    mail_domains: Option<Vec<String>>,
    /// Whether a mail address in these domains identifies a person although the provider has not verified it
    #[arg(long, value_name = "yes|no", num_args = 0..=1, default_missing_value = "yes", hide_possible_values = true)]
    #[arg(value_parser = BoolishValueParser::new())]
    trust_mail: Option<bool>,
}

impl LoginFlags {
    /// Returns `None` without any flag.
    pub fn change(&self) -> Option<SetTenantLogin> {
        let change = SetTenantLogin {
            required: self.require_login.clone(),
            mail_domains: list_flag(self.mail_domains.clone()),
            trusts_mail: self.trust_mail,
        };
        Some(change).filter(|change| *change != SetTenantLogin::default())
    }
}

/// Returns the lines of a tenant about its log-ins.
pub fn properties(login: &TenantLogin) -> Vec<(&'static str, String)> {
    let mut properties = Vec::new();
    if let Some(health) = &login.health {
        let reason = health.last_error.as_ref().filter(|_| health.status == HealthStatus::Failing);
        properties.push((
            "single sign-on",
            reason.map_or_else(|| health.status.to_string(), |reason| format!("failing: {reason}")),
        ));
    }
    properties.push(("required log-in", login.required.to_string()));
    if !login.mail_domains.is_empty() {
        properties.push((
            "mail domains",
            login.mail_domains.join(", ") + if login.trusts_mail { " (trusted)" } else { "" },
        ));
    }
    properties
}
