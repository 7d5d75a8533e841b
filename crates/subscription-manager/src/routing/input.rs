//! What the other tasks of a manager send to the driver of a group, and what they get back.

use std::collections::BTreeMap;

use presence::time::Timestamp;
use presence_agent::api::{ApiReply, ApiRequest};
use presence_agent::driver;
use presence_agent::shard::ShardSnapshot;
use proto::v1::{self, Health};
use router::StreamId;
use tokio::sync::oneshot;

/// What a driver receives, except from its log and from the router. A reply to a caller that no longer waits is dropped.
pub enum Input {
    Agent(driver::Input),
    Api(ApiRequest, oneshot::Sender<ApiReply>),
    /// Asks for the deliveries of each connector.
    Deliveries(oneshot::Sender<BTreeMap<String, Delivered>>),
    /// Asks how the calendars at URLs are doing.
    CalendarsHealth(oneshot::Sender<presence_agent::jobs::CalendarsHealth>),
    /// `run` distinguishes the events of an earlier term that are still in the queue.
    PbxHub {
        run: u64,
        event: HubEvent,
    },
    /// Asks for the state of each PBX.
    PbxHealth(oneshot::Sender<PbxHealth>),
    /// Starts a call at the PBX of a domain. The reply is whether this manager leads; otherwise nothing is done.
    Call(String, pbx::CallOrder, oneshot::Sender<bool>),
    /// Hands everything applied to the history.
    FlushHistory(oneshot::Sender<()>),
    /// Asks for the present state.
    Snapshot(oneshot::Sender<ShardSnapshot>),
    /// Sends the changes above the position `recorded`, and all later ones, to the stream of another manager.
    ShareHistory {
        stream: StreamId,
        recorded: u64,
        done: oneshot::Sender<()>,
    },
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
