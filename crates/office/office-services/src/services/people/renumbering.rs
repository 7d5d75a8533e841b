//! Gives one person another extension, or lets two people swap.

use catalogue::{BadChangeKind, Tenancy};
use placement::PresentityKey;
use presence_agent::api::{Write, check_condition};
use proto::v1;
use subscription_manager::office::refusal;
use tonic::Status;

use crate::state::OfficeLink;
use crate::writes::conditions::time_left;
use crate::writes::renumbering::{self, MAX_WAIT};

pub async fn renumber(
    link: &OfficeLink,
    write: &Write,
    request: v1::RenumberRequest,
) -> Result<v1::PersonChanged, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let before = link.catalogue().newest().await?;
    let editor = api.editor(&before, &rights);
    let from = editor.address(&request.address).map_err(refusal)?;
    let to = editor.extension(&from, &request.to).map_err(refusal)?;
    // No reader would find the documents under an alias.
    if !api.has_accounts && link.resolve(PresentityKey::restored(&to)).await?.main.as_str() != to {
        return Err(refusal(BadChangeKind::Conflict.because(
            format!("{to} is an alias of an account"),
            "remove the alias in billing or the accounts file first",
        )));
    }
    let lists = link.catalogue().all_lists().await?;
    let plan = |tenancy: &Tenancy| {
        check_condition(write, &tenancy.catalogue, &from).map_err(refusal)?;
        let command = api.editor(tenancy, &rights).renumber(&from, &to, request.swaps).map_err(refusal)?;
        renumbering::request(write, &lists, command).map(Some)
    };
    link.catalogue().edit_person(write, &from, plan).await?;
    let person = api.known_catalogue().catalogue.person(&to).unwrap_or_default();

    let mut warnings = Vec::new();
    let had_password = |address: &str| {
        before.catalogue.person(address).is_some_and(|person| catalogue::shown(person).has_sip_password)
    };
    if had_password(from.as_str()) {
        warnings.push(format!("set a new SIP password for {to}"));
    }
    if request.swaps && had_password(&to) {
        warnings.push(format!("set a new SIP password for {from}"));
    }
    if api.auth.is_some() {
        warnings.push(
            "change the accounts in billing or the accounts file too, with new SIP passwords".to_owned(),
        );
    }
    // The answer must reach the door before the deadline.
    let wait = time_left(write, api).map_or(MAX_WAIT, |left| MAX_WAIT.min(left / 2));
    if !api.ends_renumbering(&to, wait).await {
        warnings.push(
            "rules, lists and forwards are still being moved, and both extensions are not served until then"
                .to_owned(),
        );
    }
    // The door waits until the other managers have this version, in which the addresses are served again.
    let version = api.known_catalogue().catalogue.version();
    Ok(v1::PersonChanged { version, person: Some(catalogue::shown(person)), warning: warnings.join("; ") })
}
