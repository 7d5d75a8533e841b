//! Which failures of an export are repeated, and when (OTLP specification, "Failures" and "OTLP/gRPC Throttling").

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use limits::GrowingPause;
use prost::Message;
use tonic::{Code, Status};

const MAX_ATTEMPTS: u32 = 3;
/// The limit also holds for a pause that a collector requests, because new spans are lost meanwhile if the queue is full.
const PAUSES: GrowingPause = GrowingPause::new(Duration::from_secs(1), Duration::from_secs(60));

/// `google.rpc.Status`
#[derive(Message)]
struct Details {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Detail>,
}

/// `google.protobuf.Any`
#[derive(Message)]
struct Detail {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `google.rpc.RetryInfo`
#[derive(Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    retry_delay: Option<Delay>,
}

/// `google.protobuf.Duration`
#[derive(Message)]
struct Delay {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

/// Returns the pause before the next attempt; `None` if the batch is dropped. `attempt`: the failed one, from 1.
pub fn pause(status: &Status, attempt: u32) -> Option<Duration> {
    let requested = requested_pause(status);
    let is_transient = match status.code() {
        Code::Cancelled
        | Code::DeadlineExceeded
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unavailable
        | Code::DataLoss => true,
        Code::ResourceExhausted => requested.is_some(),
        // The connection failed: tonic has chosen the code, not the collector.
        _ => status.source().is_some(),
    };
    (is_transient && attempt < MAX_ATTEMPTS).then(|| {
        // From a half to the whole, so that the processes of a cluster do not repeat at the same time.
        let percent = 50 + (RandomState::new().hash_one(attempt) % 51) as u32;
        let own = PAUSES.nth(attempt - 1) * percent / 100;
        own.max(requested.unwrap_or_default()).min(PAUSES.longest)
    })
}

fn requested_pause(status: &Status) -> Option<Duration> {
    let details = Details::decode(status.details()).ok()?.details;
    let detail = details.iter().find(|detail| detail.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let Delay { seconds, nanos } = RetryInfo::decode(&*detail.value).ok()?.retry_delay.unwrap_or_default();
    Some(Duration::new(seconds.try_into().ok()?, nanos.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_the_codes_that_the_specification_calls_retryable_are_repeated() {
        let is_repeated = |code: &i32| pause(&Status::new(Code::from_i32(*code), ""), 1).is_some();

        assert_eq!((1..=16).filter(is_repeated).collect::<Vec<_>>(), [1, 4, 10, 11, 14, 15]);
        let broken = Status::from_error(std::io::Error::other("connection reset").into());
        assert!(pause(&broken, 1).is_some());
    }

    #[test]
    fn pauses_grow_and_the_third_failure_drops_the_batch() {
        let millis = |attempt| pause(&Status::unavailable(""), attempt).map(|pause| pause.as_millis());

        assert_matches!([1, 2, 3].map(millis), [Some(500..=1000), Some(1000..=2000), None]);
    }

    #[test]
    fn an_exhausted_collector_gets_a_repeat_after_the_pause_that_it_requests() {
        for (seconds, expected) in [(30, Some(30)), (i64::MAX, Some(60)), (-1, None)] {
            let value = RetryInfo { retry_delay: Some(Delay { seconds, nanos: 0 }) }.encode_to_vec();
            let details = vec![Detail { type_url: "type.googleapis.com/google.rpc.RetryInfo".into(), value }];
            let status =
                Status::with_details(Code::ResourceExhausted, "", Details { details }.encode_to_vec().into());

            assert_eq!(pause(&status, 1), expected.map(Duration::from_secs));
        }
    }
}
