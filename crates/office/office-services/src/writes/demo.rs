//! Blocks the demo accounts of the catalogue once the cluster has a PBX.
//!
//! The agents refuse these accounts while there is a PBX. Without the block, removing the last PBX would open the office's data to public
//! passwords again.

use catalogue::Tenancy;
use placement::PresentityKey;
use presence_agent::api::{Actor, PersonEdit, Write};
use presence_agent::auth::demo;
use proto::v1::{ConnectorRights, PersonFields};
use subscription_manager::office::{new_id, refusal};
use tonic::Status;
use tracing::info;

use crate::state::{OfficeApi, OfficeLink};

pub fn is_open_in(api: &OfficeApi, domain: &str) -> bool {
    api.has_accounts
        && demo::open_in_catalogue(&api.known_catalogue()).iter().any(|account| account.domain() == domain)
}

/// Returns when no demo account is open, or at once if the cluster has no PBX.
pub async fn end(link: &OfficeLink) -> Result<(), Status> {
    let api = link.api()?;
    if !api.has_accounts || demo::open_in_catalogue(&api.known_catalogue()).is_empty() {
        return Ok(());
    }
    // Another manager may just have stored the PBX.
    let tenancy = link.catalogue().newest().await?;
    if !api.pbxs.borrow().has_any {
        return Ok(());
    }
    for address in demo::open_in_catalogue(&tenancy) {
        block(link, &address).await?;
    }
    info!("The demo accounts are blocked, because the cluster has a PBX");
    Ok(())
}

async fn block(link: &OfficeLink, address: &PresentityKey) -> Result<(), Status> {
    let api = link.api()?;
    let actor = Actor { who: "end of the demo".to_owned(), door: "api".to_owned(), ..Actor::default() };
    let write = Write { actor: Some(actor.into()), ..Write::internal() };
    let rights = ConnectorRights { is_operator: true, ..ConnectorRights::default() };
    let fields = PersonFields { address: address.uri(), is_blocked: Some(true), ..PersonFields::default() };
    let edit = PersonEdit { fields: &fields, is_new: false, new_id: new_id(), needs_account: false };

    let plan = |tenancy: &Tenancy| {
        // The account may have got a password of its own since the last look.
        if !demo::open_in_catalogue(tenancy).contains(address) {
            return Ok(None);
        }
        edit.plan(api.editor(tenancy, &rights), &write).map_err(refusal)
    };
    link.catalogue().edit_person(&write, address, plan).await.map(drop)
}
