//! An agent and subscriptions for the benches and the memory test.

use bytes::Bytes;
use placement::{PresentityKey, Slot};
use presence::repeat::{IdempotencyKey, RequestId};
use presence::time::Timestamp;
use presence_agent::shard::{DialogFields, Level, SharedValues};
use presence_agent::{AgentConfig, Now};
use proto::v1;
use sip::{FlowToken, Instant, Secret, Transport};

const SECRET: &str = "the secret of the lab";
pub const NOW: Now =
    Now { monotonic: Instant(0), log: Timestamp(1_000_000), unix: 1_000, lease: Instant(u64::MAX) };

/// Returns the `n`th subscription. It is that of one of 256 phones on UDP behind NAT.
pub fn subscribe(n: u64, presentity: &str, owner: u64) -> v1::Subscribe {
    let slot = Slot::of(&PresentityKey::restored(presentity));
    // Each phone has one address and one user.
    let phone = n as u8;
    let flow = FlowToken {
        transport: Transport::Udp,
        listener: ([192, 0, 2, 1], 5060).into(),
        remote: ([198, 51, 100, phone], 40_000).into(),
        connection: 0,
    };
    let token = flow.seal(&Secret::new(SECRET).derive("flow"));
    let route = format!("<sip:{token}@127.0.0.1:7000;transport=tcp;lr>");
    let fields = DialogFields {
        presentity,
        watcher: &format!("watcher{phone:04}@lab.test"),
        call_id: &format!("{n:032x}@10.20.30.40"),
        remote_tag: "3735928559",
        local_tag: &format!("{slot}-{n:016x}-{n:016x}"),
        remote_party: &format!("sip:watcher{phone:04}@lab.test"),
        local_party: &format!("sip:{presentity}"),
        remote_target: &format!("sip:watcher{phone:04}@10.20.30.40:5062;transport=udp"),
        route_set: [&*route, "<sip:192.0.2.1:5060;lr>"].into_iter().collect(),
        shared: SHARED,
        ..DialogFields::default()
    };
    let mut command = v1::Subscribe {
        repeat_key: request_id(n),
        cseq: 1,
        expires: 3600,
        owner,
        ..v1::Subscribe::default()
    };
    fields.write(&mut command, Level::LOWEST);
    command
}

/// Returns the id of the `n`th request of a phone, as a command has it.
pub fn request_id(n: u64) -> Bytes {
    RequestId::new(IdempotencyKey(u128::from(n).to_be_bytes()), n).asking().into()
}

/// The header values that all subscriptions share.
pub const SHARED: SharedValues<'static> = SharedValues {
    contact: "sip:192.0.2.1:5060",
    event: "presence",
    content_type: "application/pidf+xml",
    tenant: "",
};

pub fn config() -> AgentConfig {
    AgentConfig::for_tests(SECRET)
}
