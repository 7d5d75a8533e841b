//! Keeps readers from the state of a renumbered address until its documents have moved.

use std::time::Duration;

use placement::PresentityKey;
use presence_agent::api::{ApiReply, CatalogueState, Cause};
use tonic::Status;

use crate::groups::api_link::{MemberApi, failure};

impl MemberApi {
    /// Refuses an address whose state may still be that of its former user. Waiting would be wrong, because the door may have admitted
    /// the request for that user.
    pub fn refuse_renumbering(&self, main: &PresentityKey) -> Result<(), Status> {
        if is_renumbering(self.catalogue.borrow().as_ref(), main.as_str()) {
            return Err(failure(ApiReply::Unavailable(Cause::Erasure)));
        }
        Ok(())
    }

    /// Returns whether the documents of an address have moved, after a wait if needed.
    pub async fn ends_renumbering(&self, main: &str, wait: Duration) -> bool {
        let mut catalogue = self.catalogue.clone();
        let ended = catalogue.wait_for(|state| !is_renumbering(state.as_ref(), main));
        tokio::time::timeout(wait, ended).await.is_ok()
    }
}

fn is_renumbering(state: Option<&CatalogueState>, main: &str) -> bool {
    state.is_some_and(|state| state.tenancy.catalogue.is_renumbering(main))
}
