//! What a manager calls of the office: the services, links and tasks for people, log-ins, PBXs and connectors.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use catalogue::Tenancy;
use cluster::Group;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use placement::SlotTable;
use presence_agent::jobs::{JobInput, JobOutput};
use presence_agent::{Agent, driver};
use proto::v1::Work;
use runtime::Phase;
use tokio::sync::mpsc;
use tonic::service::Routes;

use crate::groups::api_link::MemberApi;
use crate::groups::ruled_domains::PbxRelation;
use crate::routing::input::DriverInput;

/// The manager calls the first two methods once and in this order, and the others only afterwards.
pub trait Office: Send + Sync {
    /// Adds gRPC services to the manager's port, which opens before the manager is a member of a cluster.
    fn add_services(&self, routes: Routes) -> Routes;

    /// Starts the tasks of the office, once the manager is a member. `background` stops before the groups, and `links` after them.
    fn start(&self, api: Arc<MemberApi>, background: &Phase, links: &Phase);

    /// Takes each version of the catalogue before any service can read it.
    fn set_catalogue(&self, tenancy: &Tenancy);

    /// Returns the I/O of the jobs of a group whose driver starts.
    fn jobs(&self, group: Group, slots: &SlotTable, driver: mpsc::Sender<DriverInput>) -> Box<dyn GroupJobs>;

    /// Returns the health of the office's work in the background, for the status.
    fn work(&self) -> BoxFuture<'_, Vec<Work>>;
}

/// The I/O of the jobs that the agent of one group runs at the leader. The driver of the group owns it, so no method may block.
pub trait GroupJobs: Send + Sync {
    fn perform(&mut self, output: JobOutput, agent: &mut Agent);

    /// Returns what the agent does not know yet. The driver calls it whenever all outputs of the agent are performed.
    fn inputs(&mut self) -> Vec<JobInput>;

    /// Returns a stream that wakes an idle driver when [`Self::inputs`] has news.
    fn wakeups(&self) -> BoxStream<'static, ()>;

    /// Handles what the office has sent as [`DriverInput::Jobs`]. Returns the inputs for the agent.
    fn handle(&mut self, request: Box<dyn Any + Send>) -> Vec<driver::Input>;

    /// Takes the table of slots after a split.
    fn set_slots(&mut self, slots: &SlotTable);

    fn show_gauges(&mut self);
}

/// What the manager needs to know of PBXs. The office keeps it up to date in [`MemberApi::pbxs`].
#[derive(Default)]
pub struct KnownPbxs {
    /// Whether there is any entry of a PBX, also one that cannot be used. The demo accounts work only without one.
    pub has_any: bool,
    /// The domains that have a usable PBX.
    pub by_domain: BTreeMap<String, PbxRelation>,
}
