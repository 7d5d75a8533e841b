//! What services and tasks send to the office's part of a driver, and what they get back.

use std::collections::BTreeMap;

use presence::time::Timestamp;
use proto::v1::{self, Health};
use subscription_manager::office::DriverInput;
use tokio::sync::oneshot;

/// A reply to a caller that no longer waits is dropped.
pub enum JobRequest {
    /// Asks for the deliveries of each connector.
    Deliveries(oneshot::Sender<BTreeMap<String, Delivered>>),
    /// `run` distinguishes the events of an earlier term that are still in the queue.
    PbxHub { run: u64, event: HubEvent },
    /// Asks for the state of each PBX.
    PbxHealth(oneshot::Sender<PbxHealth>),
    /// Starts a call at the PBX of a domain. The reply is whether this manager leads; otherwise nothing is done.
    Call(String, pbx::CallOrder, oneshot::Sender<bool>),
}

/// The deliveries of one connector for one group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Delivered {
    /// States that are not delivered.
    pub waiting: usize,
    pub last: Timestamp,
    /// Why the last delivery failed.
    pub failure: Option<String>,
    pub health: Health,
}

/// An event of the stream to the manager that holds the links to PBXs.
pub enum HubEvent {
    /// A new stream begins. The hub knows nothing that was sent before.
    Connected,
    Update(Box<v1::PbxLinkUpdate>),
    Permit(v1::PbxLoginPermit),
}

/// The state of the SIP link and the control link of each PBX.
pub type PbxHealth = BTreeMap<String, [v1::PbxLink; 2]>;

impl From<JobRequest> for DriverInput {
    fn from(request: JobRequest) -> DriverInput {
        DriverInput::Jobs(Box::new(request))
    }
}
