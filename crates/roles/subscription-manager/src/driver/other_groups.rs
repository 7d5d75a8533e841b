//! What a group passes to the other groups of its manager.

use placement::PresentityKey;
use presence_agent::api::ApiReply;
use presence_agent::{Agent, LinkId};
use sip::Message;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::oneshot;

use super::{Driver, Input};

impl Driver {
    /// Passes a request to the group of the presentity that it means. If its driver has ended, the phone repeats the request.
    pub(super) fn forward(&self, link: LinkId, message: Message, main: PresentityKey) {
        let Some(driver) = self.drivers.get(&self.demux.group_of(&main)).cloned() else { return };
        if let Err(TrySendError::Full(input)) = driver.try_send(Input::RequestFor { link, message, main }) {
            // The dispatchers limit the requests without a response.
            tokio::spawn(async move { driver.send(input).await });
        }
    }

    /// Sends what the agent has for other groups. A group with a full queue gets its message later.
    pub(super) fn send_to_groups(&mut self) {
        for (group, driver) in &self.drivers {
            if self.agent.has_message_for(*group)
                && let Ok(room) = driver.try_reserve()
            {
                room.send(Input::FromGroup(self.agent.take_message_for(*group)));
            }
        }
    }

    /// Moves a presentity. Between groups, the other group commits a copy before this one removes its state.
    pub(super) fn move_presentity(&mut self, from: PresentityKey, to: &PresentityKey) {
        let group = self.demux.group_of(to);
        if group == self.group.id() {
            return self.agent.move_within(&from, to);
        }
        let (moves, fingerprint) = self.agent.export_presentity(&from, to);
        let (other, own) = (self.drivers.get(&group).cloned(), self.own_inputs.clone());
        tokio::spawn(async move {
            let (reply, taken) = oneshot::channel();
            if let Some(other) = other {
                // If that driver has ended, there is no reply.
                let import = |agent: &mut Agent, ticket, _| agent.import_presentity(ticket, moves);
                let _ = other.send(Input::submit(reply, import)).await;
            }
            let is_taken = matches!(taken.await, Ok(ApiReply::Done(_)));
            let copied = is_taken.then_some(fingerprint);
            // If this driver has ended, the next leader moves the presentity.
            let _ = own.send(Input::ExportResult { from, copied }).await;
        });
    }
}
