//! Closes the gRPC connections of a manager that has stopped.
//!
//! tonic serves each connection in a task that outlives the server. In `vedette up` the process goes on after a manager is removed, so the
//! dispatcher and the API would keep their connections, and read the outdated topology of the stopped manager.

use std::sync::Arc;

use parking_lot::Mutex;
use tls::Stream;
use tokio::sync::oneshot;

/// The connections of one gRPC port. All end when the last clone is dropped.
#[derive(Clone, Default)]
pub struct AcceptedConnections(Arc<Mutex<Vec<oneshot::Sender<()>>>>);

impl AcceptedConnections {
    pub fn add(&self, stream: Stream) -> Stream {
        let (sender, end) = oneshot::channel();
        let mut senders = self.0.lock();
        senders.retain(|sender| !sender.is_closed());
        senders.push(sender);
        stream.ending_with(end)
    }
}
