//! Decides whether this manager may contact anything outside its cluster. A drill may not, nor may a held restore ([`ClusterHold`]).
//!
//! | way out | during a hold |
//! |---|---|
//! | connectors; subscriptions, control links and calls at PBXs; PBXs as upstreams | the office lists no entry as running |
//! | checks of PBXs, imports from PBXs, calendars | refused with the reason |
//! | upstreams in the settings of dispatchers | dispatchers get the hold with the list of PBXs, and drop these upstreams |
//! | traces | a drill samples no request |
//! | peers | get no servers |
//! | NOTIFYs, kept messages and other SIP requests | go only to a dispatcher that has connected to this manager |
//!
//! The dispatchers of a held restore cannot open the flows of production's phones, which another secret has signed. A drill may have
//! production's secret, so its restore leaves those flows out (`groups::restore`).
//!
//! Billing and OpenID providers still get questions, because no tester could log in without their answers.

use std::sync::Arc;

use placement::{ClusterHold, Topology};
use tokio::sync::watch;
use tonic::{Code, Status};

/// A hold exists from the founding of a cluster on, so a check that has passed stays valid.
#[derive(Clone)]
pub struct Egress(watch::Receiver<Arc<Topology>>);

impl Egress {
    pub fn new(topology: watch::Receiver<Arc<Topology>>) -> Egress {
        Egress(topology)
    }

    pub fn hold(&self) -> Option<ClusterHold> {
        self.0.borrow().hold()
    }

    /// Refuses a request of the API during a hold.
    pub fn check(&self) -> Result<(), Status> {
        match self.hold() {
            Some(hold) => Err(rpc::refused(Code::FailedPrecondition, hold.reason(), hold.remedy())),
            None => Ok(()),
        }
    }

    /// Waits until there is no hold.
    pub async fn opened(mut self) {
        let is_stopped = self.0.wait_for(|topology| topology.hold().is_none()).await.is_err();
        if is_stopped {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
impl Egress {
    pub fn open() -> Egress {
        Egress(watch::channel(Arc::default()).1)
    }

    /// Also returns the function that releases the hold.
    pub fn held() -> (Egress, impl FnOnce()) {
        let (sender, topology) = watch::channel(Arc::new(Topology { is_held: true, ..Topology::default() }));
        (Egress(topology), move || drop(sender.send_replace(Arc::default())))
    }
}
