//! Lists, adds and removes tokens, invitations and sessions.

use catalogue::{BadChangeKind, Tenancy};
use presence_agent::api::{ChangeCatalogue, Write};
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, AuditEntry, Pass, PassKind};
use subscription_manager::office::{full, refusal};
use tonic::Status;

use crate::state::{OfficeApi, OfficeLink};

/// The invitations of one command, which has at most 60 KiB.
const MAX_INVITATIONS: usize = 50;
/// What the audit log says about a new token, invitation and session.
const ADDED: [&str; 3] = ["token made", "person invited", "logged in"];

pub fn identify(api: &OfficeApi, request: &v1::IdentifyRequest) -> Result<v1::Holder, Status> {
    let state = api.catalogue()?;
    // An invitation has no holder during a suspension, and is valid again afterwards.
    if let Some(credential) = state.tenancy.catalogue.credential(&request.key, api.catalogue_time()) {
        let of_scope = state.tenancy.domains_of(&credential.scope).pop();
        let domain = of_scope.as_deref().unwrap_or(catalogue::domain_of(&credential.address));
        state.tenancy.check_active(domain).map_err(refusal)?;
    }
    let holder = state.tenancy.holder(request.kind(), &request.key, api.catalogue_time());
    let holder = holder.ok_or_else(|| Status::unauthenticated("it is unknown, was revoked, or has ended"))?;
    let hides_notes = holder.hides_notes && state.hides_notes;
    Ok(v1::Holder { version: state.tenancy.catalogue.version(), hides_notes, ..holder })
}

pub fn find(
    api: &OfficeApi,
    tenancy: &Tenancy,
    request: &v1::FindPassesRequest,
) -> Result<Vec<Pass>, Status> {
    let rights = request.rights.clone().unwrap_or_default();
    let address =
        (!request.address.is_empty()).then(|| api.editor(tenancy, &rights).address(&request.address));
    let address =
        address.transpose().map_err(refusal)?.map(|address| address.to_string()).unwrap_or_default();
    let mut credentials = tenancy.credentials(&rights, request.kind(), &address, api.catalogue_time());
    let is_locked = api.locks_entries_for(&rights);
    for credential in &mut credentials {
        // Below level 4 only the name of the maker was stored.
        let is_of_operator = credential.by_operator || credential.origin == "operator";
        credential.by_operator = is_locked && is_of_operator && credential.kind() == PassKind::Token;
    }
    Ok(credentials)
}

pub async fn add(
    link: &OfficeLink,
    write: &Write,
    request: v1::AddPassRequest,
) -> Result<v1::PassAdded, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let mut typed = request.pass.unwrap_or_default();
    if typed.kind() == PassKind::Invitation
        || typed.kind() == PassKind::Token && typed.role() == v1::Role::User
    {
        let tenancy = link.catalogue().newest().await?;
        let named = if typed.kind() == PassKind::Token { &mut typed.scope } else { &mut typed.address };
        if let Ok(address) = api.editor(&tenancy, &rights).address(named) {
            link.catalogue().refuse_moved(&tenancy, &address).await?;
            // Only billing may know an alias.
            if tenancy.catalogue.person(address.as_str()).is_none() {
                *named = link.resolve(address).await?.main.uri();
            }
        }
    }
    let plan = |tenancy: &Tenancy| {
        let now = api.catalogue_time();
        // The request was repeated.
        if tenancy.catalogue.credential(&typed.key, now).is_some() {
            return Ok(None);
        }
        let credential = api.editor(tenancy, &rights).new_credential(typed.clone(), now).map_err(refusal)?;
        if credential.kind() == PassKind::Token
            && !rights.is_operator
            && tenancy.credentials(&rights, PassKind::Token, "", now).len() >= api.limits().tokens
        {
            return Err(full("tokens", api.limits().tokens));
        }
        let entry = entry(&write.audit_entry(), tenancy, &credential, ADDED);
        let is_audited = credential.kind() != PassKind::Session || api.catalogue()?.is_audited;
        Ok(Some(ChangeCatalogue::one(write, Kind::AddPass(credential), is_audited.then_some(entry))))
    };
    let version = link.catalogue().edit(plan).await?;
    Ok(v1::PassAdded { version, pass: api.known_catalogue().catalogue.credential(&typed.key, 0).cloned() })
}

/// Stores invitations in one command. Each has the id of its person, because the address may have another holder by now.
pub async fn add_invitations(
    link: &OfficeLink,
    write: &Write,
    request: v1::AddInvitationsRequest,
) -> Result<v1::InvitationsAdded, Status> {
    let api = link.api()?;
    let rights = request.rights.unwrap_or_default();
    let typed = request.invitations;
    if typed.len() > MAX_INVITATIONS
        || typed.iter().any(|invitation| invitation.kind() != PassKind::Invitation)
    {
        return Err(Status::invalid_argument(format!(
            "send only invitations, and at most {MAX_INVITATIONS}"
        )));
    }
    let plan = |tenancy: &Tenancy| {
        let now = api.catalogue_time();
        let editor = api.editor(tenancy, &rights);
        let mut changes = Vec::new();
        let mut audit = Vec::new();
        // The invitations of a repeated request are stored already.
        for new in typed.iter().filter(|new| tenancy.catalogue.credential(&new.key, now).is_none()) {
            if let Ok(invitation) = editor.new_credential(new.clone(), now)
                && invitation.person == new.person
            {
                audit.push(entry(&write.audit_entry(), tenancy, &invitation, ADDED));
                changes.push(catalogue::change(Kind::AddPass(invitation)));
            }
        }
        Ok((!changes.is_empty()).then(|| ChangeCatalogue { changes, audit, write: write.clone() }))
    };
    let version = link.catalogue().edit(plan).await?;
    let catalogue = api.known_catalogue().catalogue;
    let invitations = typed.iter().filter_map(|new| catalogue.credential(&new.key, 0).cloned()).collect();
    Ok(v1::InvitationsAdded { version, invitations })
}

pub async fn remove(
    link: &OfficeLink,
    write: &Write,
    request: v1::RemovePassRequest,
) -> Result<v1::PassRemoved, Status> {
    let among = request.among.unwrap_or_default();
    let id = request.id.trim();
    let tenancy = link.catalogue().newest().await?;
    let mut credentials = find(link.api()?, &tenancy, &among)?;
    let is_token = among.kind() == PassKind::Token;
    credentials
        .retain(|credential| catalogue::credential_id(credential) == id || is_token && credential.name == id);
    let credential = match <[Pass; 1]>::try_from(credentials) {
        Ok([credential]) if credential.by_operator => {
            return Err(subscription_manager::office::locked("token"));
        }
        Ok([credential]) => credential,
        Err(none) if none.is_empty() => {
            let what = if is_token { "token" } else { "session" };
            return Err(refusal(
                BadChangeKind::Missing
                    .because(format!("there is no {what} {id:?}"), "list them, and use an id of the list"),
            ));
        }
        Err(_) => {
            return Err(refusal(
                BadChangeKind::Invalid.because(format!("several tokens have the name {id:?}"), "use the id"),
            ));
        }
    };
    let entry = entry(
        &write.audit_entry(),
        &tenancy,
        &credential,
        ["token revoked", "invitation revoked", "session ended"],
    );
    let is_audited = among.kind() != PassKind::Session || link.api()?.catalogue()?.is_audited;
    let version = link
        .catalogue()
        .change(
            write.clone(),
            vec![catalogue::change(Kind::RemovePass(credential.key.clone()))],
            is_audited.then_some(entry).into_iter().collect(),
        )
        .await?;
    Ok(v1::PassRemoved { version, pass: Some(credential) })
}

fn entry(
    actor: &AuditEntry,
    tenancy: &Tenancy,
    credential: &Pass,
    [token, invitation, session]: [&str; 3],
) -> AuditEntry {
    let domain = tenancy
        .domains_of(&credential.scope)
        .into_iter()
        .next()
        .unwrap_or_else(|| catalogue::domain_of(&credential.address).to_owned());
    let (what, whom, detail) = match credential.kind() {
        PassKind::Token => (
            token,
            &credential.name,
            format!("{} {}{}", catalogue::role_name(credential.role()), credential.scope, credential.address),
        ),
        PassKind::Invitation => (invitation, &credential.address, String::new()),
        PassKind::Session => (session, &credential.address, credential.name.clone()),
    };
    AuditEntry {
        what: what.to_owned(),
        whom: whom.clone(),
        detail: detail.trim().to_owned(),
        domain,
        ..actor.clone()
    }
}
