//! Starts a driver for each group that has slots at this manager, also for the groups that a split or a move brings.

use std::sync::Arc;

use cluster::{Group, GroupEvents, Node};
use runtime::Phase;
use tokio::sync::Notify;

use crate::groups::driver::Driver;
use crate::routing::demux::Demux;

pub struct Drivers {
    demux: Demux,
    phase: Phase,
    /// The groups that the router does not accept yet: their slots are not known here, or their former driver still runs.
    waiting: Vec<(Group, GroupEvents)>,
    driver_ended: Arc<Notify>,
}

impl Drivers {
    pub fn new(demux: Demux, phase: Phase, groups: Vec<(Group, GroupEvents)>) -> Drivers {
        Drivers { demux, phase, waiting: groups, driver_ended: Arc::default() }
    }

    /// Starts the driver of each group as soon as the router accepts the group.
    pub async fn follow(
        &mut self,
        node: &Node,
        new_driver: impl Fn(Group, GroupEvents) -> Option<Driver>,
    ) -> ! {
        let mut routes = self.demux.routes();
        loop {
            let add_agent = |group| self.demux.with_router(|router, now| router.add_agent(group, now));
            let accepted: Vec<_> = self.waiting.extract_if(.., |(group, _)| add_agent(group.id())).collect();
            for (group, events) in accepted {
                if let Some(driver) = new_driver(group, events) {
                    self.spawn(driver);
                }
            }
            tokio::select! {
                group = node.next_group() => self.waiting.push(group),
                _ = routes.changed() => {}
                () = self.driver_ended.notified() => {}
            }
        }
    }

    /// Lets each driver complete its pending requests, and waits for them.
    pub async fn stop(self) {
        self.phase.stop().await;
        self.waiting.into_iter().for_each(|(_, events)| drain_events(events));
    }

    fn spawn(&self, driver: Driver) {
        let stopping = self.phase.stopping();
        let driver_ended = self.driver_ended.clone();
        let running = runtime::movable(driver.run(stopping.clone()));
        self.phase.spawn_vital("the driver of a group", async move {
            drain_events(running.await?);
            driver_ended.notify_one();
            // The group may have moved to other managers. That is no failure, but the end of this task would count as one.
            stopping.cancelled().await;
            Ok(())
        });
    }
}

/// Reads the remaining events of a group. A group whose events are not read stops, and then cannot transfer its
/// leadership. The events are in the log, so none is lost.
fn drain_events(mut events: GroupEvents) {
    runtime::spawn(async move { while events.next().await.is_some() {} });
}
