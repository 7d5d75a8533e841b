//! What a driver receives, except log events.

use placement::PresentityKey;
use presence_agent::api::{ApiReply, ApiTicket};
use presence_agent::auth::{Authorisation, Invalidated};
use presence_agent::jobs::JobInput;
use presence_agent::{Agent, GroupMessage, LinkId, Now, Ticket};
use sip::Message;
use tokio::sync::oneshot;

use super::Driver;

pub enum Input {
    Request {
        link: LinkId,
        message: Message,
    },
    /// A request that names this presentity by another address.
    RequestFor {
        link: LinkId,
        message: Message,
        main: PresentityKey,
    },
    Response(Message),
    FromGroup(GroupMessage),
    Job(JobInput),
    Authorisation {
        ticket: Ticket,
        authorisation: Authorisation,
    },
    Invalidated(Invalidated),
    /// The other group has committed the copy with this fingerprint, or `None`.
    ExportResult {
        from: PresentityKey,
        copied: Option<u64>,
    },
    /// A question of the API or of another group; see [`Input::ask`], [`Input::read`] and [`Input::submit`].
    Question(Question),
}

pub type Question = Box<dyn FnOnce(&mut Driver, Now) + Send>;

impl Input {
    /// Asks a driver. If the caller no longer waits for the reply, that is ignored.
    pub fn ask<T: Send + 'static>(
        reply: oneshot::Sender<T>,
        answer: impl FnOnce(&mut Driver, Now) -> T + Send + 'static,
    ) -> Input {
        Input::Question(Box::new(move |driver, now| drop(reply.send(answer(driver, now)))))
    }

    /// Reads the state of a group. There is no reply while the agent does not serve, because its state may be incomplete.
    pub fn read<T: Send + 'static>(
        reply: oneshot::Sender<T>,
        answer: impl FnOnce(&mut Driver, Now) -> T + Send + 'static,
    ) -> Input {
        Input::Question(Box::new(move |driver, now| {
            if driver.agent.is_serving() {
                drop(reply.send(answer(driver, now)));
            }
        }))
    }

    /// Begins a request to which the agent replies later, usually when the log has a command.
    pub fn submit(
        reply: oneshot::Sender<ApiReply>,
        begin: impl FnOnce(&mut Agent, ApiTicket, Now) + Send + 'static,
    ) -> Input {
        Input::Question(Box::new(move |driver, now| {
            let ticket = driver.replies.wait(reply);
            begin(&mut driver.agent, ticket, now);
        }))
    }
}
