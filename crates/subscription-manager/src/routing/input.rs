//! What the other tasks of a manager send to the driver of a group, and what they get back.

use std::any::Any;

use presence_agent::api::{ApiReply, ApiRequest};
use presence_agent::driver;
use presence_agent::shard::ShardSnapshot;
use router::StreamId;
use tokio::sync::oneshot;

/// What a driver receives, except from its log and from the router. A reply to a caller that no longer waits is dropped.
pub enum DriverInput {
    Agent(driver::Input),
    Api(ApiRequest, oneshot::Sender<ApiReply>),
    /// From the office, for its own part of the driver.
    Jobs(Box<dyn Any + Send>),
    /// Asks how the calendars at URLs are doing.
    CalendarsHealth(oneshot::Sender<presence_agent::jobs::CalendarsHealth>),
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
