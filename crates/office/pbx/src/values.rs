//! The limits of PBXs, and the checks of hosts and accounts that SIP and the control links share.

use connectors::ConnectorSecret;
use connectors::guard::{Forbidden, Guard};
use proxy::upstream::locate::Destination;
use reasons::Reason;
use sip::digest::ClientAccount;

#[derive(Clone, Copy, Debug)]
pub struct PbxLimits {
    /// PBXs that come through the API. Above: the API answers FAILED_PRECONDITION.
    pub stored: usize,
    /// Subscriptions of one group at one PBX, and the names that its AMI reports. Above: further names have no state.
    pub subscriptions: usize,
    /// New requests of all groups to one PBX per second. Above: they wait.
    pub requests_per_second: u32,
    /// Bytes of an AMI message. Above: it is skipped.
    pub ami_message: usize,
    /// Messages of one AMI connection per second. Above: reading pauses.
    pub ami_messages_per_second: u32,
    /// Calls that the users of one group start at one PBX. Above: the API answers RESOURCE_EXHAUSTED.
    pub calls_per_minute: u32,
}

impl Default for PbxLimits {
    fn default() -> PbxLimits {
        PbxLimits {
            stored: 30_000,
            subscriptions: 5_000,
            requests_per_second: 50,
            ami_message: 16_384,
            ami_messages_per_second: 5_000,
            calls_per_minute: 60,
        }
    }
}

/// Why settings are refused. Contains no password.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum BadPbx {
    /// The field, the reason and the remedy.
    Invalid(Reason),
    Private(&'static str, std::net::IpAddr),
    ForOperators(&'static str),
}

impl BadPbx {
    pub fn reason(&self) -> Reason {
        match self {
            BadPbx::Invalid(reason) => reason.clone(),
            BadPbx::Private(field, address) => {
                format!("`{field}`: the address {address} is not public").into()
            }
            BadPbx::ForOperators(field) => reasons::operator_field(field),
        }
    }
}

/// Checks the host as it is entered. The resolver checks the addresses behind a name.
pub(crate) fn guarded(
    field: &'static str,
    server: Destination,
    guard: Option<&Guard>,
) -> Result<Destination, BadPbx> {
    let host = server.domain();
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    match guard.unwrap_or(&Guard::default()).check_host(&host) {
        Err(Forbidden::Address(address)) if guard.is_some() => Err(BadPbx::Private(field, address)),
        Ok(()) | Err(Forbidden::Address(_)) => Ok(server),
        Err(forbidden) => Err(BadPbx::Invalid(format!("`{field}`: {forbidden}").into())),
    }
}

pub(crate) fn is_host(text: &str) -> bool {
    matches!(Guard::default().check_host(text), Ok(()) | Err(Forbidden::Address(_)))
}

pub(crate) fn account(
    fields: (&str, &str),
    user: &str,
    password: &Option<ConnectorSecret>,
) -> Result<ClientAccount, BadPbx> {
    if !(1..=128).contains(&user.len()) || user.contains(|one: char| one.is_control() || "\"\\".contains(one))
    {
        return Err(invalid(
            fields.0,
            "must have 1 to 128 characters, without quotes, backslashes and line ends",
        ));
    }
    let password = password.as_ref().map(ConnectorSecret::reveal).filter(|password| !password.is_empty());
    let password = password
        .ok_or_else(|| invalid(fields.1, &format!("is missing; set it to the password of `{}`", fields.0)))?;
    Ok(ClientAccount { username: user.to_owned(), password: password.to_owned() })
}

pub(crate) fn invalid(field: &str, rest: &str) -> BadPbx {
    BadPbx::Invalid(format!("`{field}` {rest}").into())
}
