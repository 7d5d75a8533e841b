//! Waits until each target serves, so that a run may begin right after the server's start, and a wrong target is named.

use std::time::{Duration, Instant};

use anyhow::ensure;
use sip::RequestWriter;

use crate::phones::Flow;
use crate::sockets::Sockets;

/// Longer than a dispatcher waits for a manager before it answers 503.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a target may answer 503.
const MAX_START: Duration = Duration::from_secs(30);
const REPEAT_AFTER: Duration = Duration::from_millis(250);

/// Sends OPTIONS over a flow until the response is another than 503. A server that does not know the method serves too.
pub fn wait_until_serving(sockets: &mut Sockets, flow: Flow) -> anyhow::Result<()> {
    let (start, target) = (Instant::now(), flow.remote);
    let (mut status, mut sent_at) = (None, None);
    while status.is_none_or(|status| status == 503) {
        ensure!(
            status.is_some() || start.elapsed() < RESPONSE_TIMEOUT,
            "{target} has not answered for {RESPONSE_TIMEOUT:?}; check that a dispatcher listens there"
        );
        ensure!(
            start.elapsed() < MAX_START,
            "{target} has answered 503 for {MAX_START:?}; see `vedette ctl status`"
        );
        ensure!(!sockets.take_interrupt(), "interrupted");
        if sent_at.is_none_or(|at: Instant| at.elapsed() >= REPEAT_AFTER) {
            sockets.send(flow, &options(flow))?;
            sent_at = Some(Instant::now());
        }
        sockets.receive(REPEAT_AFTER, |message, from| {
            let answered = message.ok().and_then(|message| message.status());
            status = answered.filter(|answered| *answered >= 200 && from.socket == flow.socket).or(status);
        })?;
    }
    Ok(())
}

fn options(Flow { transport, local, remote, .. }: Flow) -> bytes::Bytes {
    let id = rand::random::<u64>();
    RequestWriter::new("OPTIONS", &format!("sip:{remote}"))
        .header("Via", format_args!("SIP/2.0/{transport} {local};rport;branch=z9hG4bK{id:x}"))
        .header("Max-Forwards", 70)
        .header("From", format_args!("<sip:load@{local}>;tag={id:x}"))
        .header("To", format_args!("<sip:{remote}>"))
        .header("Call-ID", format_args!("{id:x}"))
        .header("CSeq", "1 OPTIONS")
        .finish()
}
