//! What a group passes to the other groups of its manager.

use placement::PresentityKey;
use presence_agent::api::ApiReply;
use presence_agent::{Agent, LinkId, LookRequest};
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

    /// Lists of other groups may have this presentity.
    pub(super) fn note_change(&mut self, key: &PresentityKey) {
        for group in self.drivers.keys().filter(|group| **group != self.group.id()) {
            self.unreported.entry(*group).or_default().insert(key.clone());
        }
    }

    /// Sends the changed presentities to the other groups. A full queue gets the rest later.
    pub(super) fn report_changes(&mut self) {
        self.unreported.retain(|group, keys| {
            let Some(driver) = self.drivers.get(group) else { return false };
            while let Some(key) = keys.pop_first() {
                if let Err(TrySendError::Full(Input::ChangedElsewhere(key))) =
                    driver.try_send(Input::ChangedElsewhere(key))
                {
                    keys.insert(key);
                    return true;
                }
            }
            false
        });
    }

    pub(super) fn look_elsewhere(&self, request: LookRequest) {
        let driver = self.drivers.get(&self.demux.group_of(&request.entry)).cloned();
        let own = self.own_inputs.clone();
        tokio::spawn(async move {
            let (reply, answer) = oneshot::channel();
            let asked = request.clone();
            let asked = Input::read(reply, move |driver, now| driver.agent.look(&asked, now));
            if let Some(driver) = driver
                && driver.send(asked).await.is_ok()
                && let Ok(look) = answer.await
            {
                let _ = own.send(Input::Looked { request, look }).await;
            }
        });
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
