//! The office's part of the driver of a group: it gives each output of the agent's jobs to the connectors and the PBXs.
//! [`ConnectorLink`] also starts the reads of calendars.

use std::any::Any;

use cluster::Group;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use placement::SlotTable;
use presence_agent::api::CatalogueState;
use presence_agent::jobs::{JobInput, JobOutput};
use presence_agent::{Agent, driver};
use subscription_manager::office::{DriverInput, GroupJobs};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::WatchStream;

use crate::links::connectors::ConnectorLink;
use crate::links::integrations::Integrations;
use crate::links::pbxs::{PbxHubs, PbxLink};
use crate::links::requests::JobRequest;
use crate::links::teams::TeamsLink;

pub struct OfficeJobs {
    integrations: Integrations,
    connectors: ConnectorLink,
    pbxs: PbxLink,
    driver: mpsc::Sender<DriverInput>,
}

impl OfficeJobs {
    pub fn new(
        group: Group,
        slots: &SlotTable,
        hubs: PbxHubs,
        catalogue: watch::Receiver<Option<CatalogueState>>,
        driver: mpsc::Sender<DriverInput>,
    ) -> OfficeJobs {
        let integrations = hubs.integrations.clone();
        let teams = TeamsLink::new(group.clone(), slots, catalogue, driver.clone());
        OfficeJobs {
            connectors: ConnectorLink::new(group.clone(), integrations.clone(), teams),
            pbxs: PbxLink::new(group, slots, hubs, driver.clone()),
            integrations,
            driver,
        }
    }
}

impl GroupJobs for OfficeJobs {
    fn perform(&mut self, output: JobOutput, agent: &mut Agent) {
        self.pbxs.perform(&output, agent);
        self.connectors.perform(output, &self.driver);
    }

    fn inputs(&mut self) -> Vec<JobInput> {
        let mut inputs = self.connectors.inputs();
        inputs.extend(self.pbxs.inputs());
        inputs
    }

    fn wakeups(&self) -> BoxStream<'static, ()> {
        WatchStream::from_changes(self.integrations.changes()).map(drop).boxed()
    }

    fn handle(&mut self, request: Box<dyn Any + Send>) -> Vec<driver::Input> {
        match *request.downcast().expect("the office sends only this type to a driver") {
            JobRequest::PbxHub { run, event } => return self.pbxs.handle_hub(run, event),
            JobRequest::Deliveries(reply) => drop(reply.send(self.connectors.delivered())),
            JobRequest::PbxHealth(reply) => drop(reply.send(self.pbxs.health())),
            JobRequest::Call(domain, order, reply) => drop(reply.send(self.pbxs.call(&domain, order))),
        }
        Vec::new()
    }

    fn set_slots(&mut self, slots: &SlotTable) {
        self.connectors.teams.set_slots(slots);
        self.pbxs.set_slots(slots);
    }

    fn show_gauges(&mut self) {
        self.connectors.teams.sample_log();
        self.pbxs.show_gauges();
    }
}
