//! Blocks the demo accounts of the catalogue once the cluster has a PBX, at the leader of the catalogue's group.
//!
//! The agents refuse these accounts while there is a PBX. Without the block, removing the last PBX would open the office's data to public
//! passwords again.

use std::time::Duration;

use catalogue::Tenancy;
use placement::PresentityKey;
use presence_agent::api::{Actor, PersonEdit, Write};
use presence_agent::auth::demo;
use proto::v1::{ConnectorRights, PersonFields};
use subscription_manager::office::{new_id, refusal};
use tokio::time::timeout;
use tonic::Status;
use tracing::{info, warn};

use crate::state::OfficeLink;

/// The time to the next look at the accounts, unless the PBXs change earlier. A new leader or a failed write needs it.
const INTERVAL: Duration = Duration::from_secs(10);

pub async fn run(link: OfficeLink) {
    let Ok(api) = link.api() else { return };
    let mut pbxs = api.pbxs.subscribe();
    loop {
        let has_pbx = pbxs.borrow_and_update().has_any;
        if has_pbx && api.leads_home() {
            for address in demo::open_in_catalogue(&api.known_catalogue()) {
                match block(&link, &address).await {
                    Ok(()) => info!("A demo account is blocked, because the cluster has a PBX"),
                    Err(status) => warn!(reason = status.message(), "A demo account is not blocked yet"),
                }
            }
        }
        timeout(INTERVAL, pbxs.changed()).await.ok();
    }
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
