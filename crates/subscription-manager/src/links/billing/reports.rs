//! Follows the reports of changed accounts, on one stream from each adapter, and passes them to the drivers of all groups.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use limits::GrowingPause;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use placement::PresentityKey;
use presence_agent::auth::Invalidated;
use presence_agent::driver;
use proto::v1::InvalidateAccountsRequest;
use rpc::v1::auth_client::AuthClient;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use tracing::warn;

use super::AuthLink;
use super::adapters::Adapter;
use super::request_stream::UNSUPPORTED_PAUSE;
use crate::links::billing_codec;
use crate::metrics::{INVALIDATED, INVALIDATIONS_HEARD};
use crate::routing::demux::Demux;
use crate::routing::input::DriverInput;

/// The open streams of account changes.
#[derive(Default)]
pub(super) struct StreamCount {
    pub open: usize,
    /// When the last stream broke.
    lost: Option<Instant>,
}

/// An open stream; dropping it ends the count.
struct OpenStream(Arc<Mutex<StreamCount>>);

/// How often the names of the adapters are resolved.
const LOOK_UP_EVERY: Duration = Duration::from_secs(5);
/// Pauses before a broken stream is opened again.
const REOPEN: GrowingPause = GrowingPause::new(Duration::from_millis(100), Duration::from_secs(5));
/// A stream that is open again within this time has missed few changes, so existing subscriptions are checked over
/// some minutes.
const SHORT_GAP: Duration = Duration::from_secs(10);

impl AuthLink {
    /// Resolves the adapters' names, keeps the stream for authorisation requests to each adapter open, and passes reports of changed
    /// accounts to the drivers. Never returns. All adapters are followed: each
    /// reports a change when it stops answering from old data.
    pub async fn follow(self, demux: Demux) {
        let mut streams = JoinSet::new();
        let mut followed: Vec<(Arc<Adapter>, AbortHandle)> = Vec::new();
        loop {
            self.adapters.look_up().await;
            let all = self.adapters.all();
            followed.retain(|(adapter, stream)| {
                let is_there = all.iter().any(|known| Arc::ptr_eq(known, adapter));
                if !is_there {
                    stream.abort();
                }
                is_there
            });
            for adapter in all {
                if !followed.iter().any(|(known, _)| Arc::ptr_eq(known, &adapter)) {
                    let stream = self.clone().follow_one(adapter.clone(), demux.clone());
                    let both = join(stream, adapter.clone().keep_stream_open());
                    followed.push((adapter, streams.spawn(both)));
                }
            }
            while streams.try_join_next().is_some() {}
            runtime::tick(LOOK_UP_EVERY).await;
            // A driver that has started since the last report would not know of the stream.
            self.announce_streams(&demux).await;
        }
    }

    /// Follows one adapter. Changes may have been missed before a stream is open, so each stream starts with a
    /// report about all accounts, or with a gap if the interruption was short or another stream was open. Without a
    /// stream, answers stay valid for their cache time.
    async fn follow_one(self, adapter: Arc<Adapter>, demux: Demux) {
        // The first message names the accounts that changed while no manager ran. Without a driver those names would be lost.
        demux.wait_for_driver().await;
        let mut pause = REOPEN.first;
        loop {
            let (ended, was_open) = self.read_stream(&adapter, &demux).await;
            if was_open {
                pause = REOPEN.first;
                self.announce_streams(&demux).await;
            }
            let wait = match ended {
                Some(status) if status.code() == Code::Unimplemented => UNSUPPORTED_PAUSE,
                ended => {
                    // Logged once per interruption, not at each attempt.
                    if pause == REOPEN.first && self.streams.lock().open == 0 {
                        warn!(
                            reason = ended.as_ref().map_or("the stream has ended", |status| status.message()),
                            "No auth-adapter reports changed accounts; cached answers stay valid for their cache time"
                        );
                    }
                    pause
                }
            };
            tokio::time::sleep(wait).await;
            pause = REOPEN.after(pause);
        }
    }

    async fn announce_streams(&self, demux: &Demux) {
        send_to_all(demux, || driver::Input::HasReports(self.streams.lock().open > 0)).await;
    }

    /// Reads one stream. Returns how it ended, and whether it was open.
    async fn read_stream(&self, adapter: &Adapter, demux: &Demux) -> (Option<Status>, bool) {
        let mut client = AuthClient::new(adapter.channel.channel());
        let mut request = tonic::Request::new(InvalidateAccountsRequest {});
        // An adapter otherwise takes this for a manager of 0.5.0, and sends `all` for each new account of its file.
        request.metadata_mut().insert("vedette-rechecks-watchers", MetadataValue::from_static("true"));
        let mut stream = match client.invalidate_accounts(request).await {
            Ok(response) => response.into_inner(),
            Err(status) => return (Some(status), false),
        };
        let mut open = None;
        loop {
            let message = tokio::select! {
                message = stream.message() => message,
                () = adapter.channel.given_up() => Err(Status::unavailable("questions are left unanswered")),
            };
            let message = match message {
                Ok(Some(message)) => message,
                Ok(None) => return (None, open.is_some()),
                Err(status) => return (Some(status), open.is_some()),
            };
            let missed = open.is_none().then(|| {
                let (stream, missed) = OpenStream::new(self.streams.clone());
                open = Some(stream);
                missed
            });
            let passwords: Vec<_> =
                message.new_passwords.iter().filter_map(|uri| PresentityKey::of(uri)).collect();
            for named in missed.into_iter().chain(billing_codec::invalidated(message)) {
                self.changes.note(&named);
                self.marks.note_coming_report(&named);
                counter!(INVALIDATED).increment(match &named {
                    Invalidated::Accounts(accounts) => accounts.len() as u64,
                    Invalidated::All | Invalidated::Gap => 1,
                });
                send_to_all(demux, || driver::Input::Invalidated(named.clone())).await;
                self.marks.note_report(&named);
            }
            if !passwords.is_empty() {
                send_to_all(demux, || driver::Input::NewPasswords(passwords.clone())).await;
            }
        }
    }
}

/// Sends an input to the driver of each group. While a driver's queue is full, the adapter waits, so that no report is lost.
async fn send_to_all(demux: &Demux, input: impl Fn() -> driver::Input) {
    for driver in demux.drivers() {
        // A driver that has ended needs no reports.
        let _ = driver.inputs.send(DriverInput::Agent(input())).await;
    }
}

impl OpenStream {
    /// Also returns which accounts may have changed unnoticed before the stream was open.
    fn new(streams: Arc<Mutex<StreamCount>>) -> (OpenStream, Invalidated) {
        let mut state = streams.lock();
        let is_short = state.open > 0 || state.lost.is_some_and(|lost| lost.elapsed() < SHORT_GAP);
        state.open += 1;
        gauge!(INVALIDATIONS_HEARD).set(1.0);
        drop(state);
        (OpenStream(streams), if is_short { Invalidated::Gap } else { Invalidated::All })
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.open -= 1;
        state.lost = Some(Instant::now());
        if state.open == 0 {
            gauge!(INVALIDATIONS_HEARD).set(0.0);
        }
    }
}
