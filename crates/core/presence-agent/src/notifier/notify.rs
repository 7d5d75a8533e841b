//! Writes NOTIFY requests (RFC 6665 section 4.2.2).

use std::sync::Arc;

use bytes::Bytes;
use presence::compositor::Composed;
use presence::time::Timestamp;
use sip::digits::{MAX_DIGITS, hex_text, push_decimal};
use sip::{FlowToken, Secret};

use crate::shard::{Dialog, Subscription, route_uri, route_user};

/// The content of a NOTIFY without its document.
pub(super) struct Notify<'a> {
    pub subscription: &'a Subscription,
    pub cseq: u32,
    /// For a document whose format has versions.
    pub version: u32,
    /// Why the subscription ended; `None` while it is active or pending.
    pub ended: Option<&'a str>,
    pub now: Timestamp,
    pub branch: &'a Arc<str>,
}

pub(super) struct Body {
    pub document: Arc<Composed>,
    pub is_deflated: bool,
}

impl Notify<'_> {
    /// The most bytes of the lines written here, without the values copied into them.
    const OWN_LINES: usize = 256;

    /// Writes the NOTIFY. `sent_by` is this manager's SIP address; `flow_key` signs a flow that may need it; `rates` are parameters of
    /// Subscription-State; `tag` is the entity-tag of the state (RFC 5839), or 0.
    pub fn write(
        &self,
        sent_by: &str,
        flow_key: Option<&Secret>,
        rates: &str,
        tag: u64,
        body: Option<&Body>,
    ) -> Bytes {
        let dialog = &self.subscription.dialog;
        let branch = self.branch;
        let body = body.filter(|_| !dialog.accept().is_empty());
        let document = body.map_or(&[][..], |body| &body.document.document);
        let version_at = body.and_then(|body| body.document.version_at);
        let version_digits = version_at.map_or(0, |_| self.version.max(1).ilog10() as usize + 1);
        let (before, behind) = document.split_at(version_at.unwrap_or(0));
        let body_length = document.len() + version_digits;
        let length = dialog.header_size() + sent_by.len() + branch.len() + body_length + Self::OWN_LINES;
        let mut bytes = Vec::with_capacity(length);
        push(&mut bytes, &["NOTIFY ", dialog.remote_target(), " SIP/2.0\r\nVia: SIP/2.0/TCP ", sent_by]);
        push(&mut bytes, &[";branch=", branch, "\r\nMax-Forwards: 70\r\n"]);
        self.parties(&mut bytes, flow_key);
        number(&mut bytes, "CSeq: ", self.cseq.into(), " NOTIFY\r\n");
        let id = dialog.event_id();
        push(&mut bytes, &[dialog.shared_lines(), if id.is_empty() { "" } else { ";id=" }, id, "\r\n"]);
        self.state(&mut bytes, rates);
        if tag != 0 {
            push(&mut bytes, &["SIP-ETag: ", hex_text(tag.into(), 1, &mut [0; MAX_DIGITS]), "\r\n"]);
        }
        if dialog.is_list() {
            // RFC 4662 section 4.1.
            push(&mut bytes, &["Require: eventlist\r\n"]);
        }
        if let Some(Body { document, is_deflated }) = body {
            let coding = if *is_deflated { "Content-Encoding: deflate\r\n" } else { "" };
            push(
                &mut bytes,
                &[
                    coding,
                    "Content-Type: ",
                    document.content_type.as_deref().unwrap_or(dialog.accept()),
                    "\r\n",
                ],
            );
        }
        number(&mut bytes, "Content-Length: ", body_length as u64, "\r\n\r\n");
        bytes.extend_from_slice(before);
        if version_at.is_some() {
            push_decimal(&mut bytes, self.version.into());
        }
        bytes.extend_from_slice(behind);
        Bytes::from(bytes)
    }

    /// Writes Route, From, To and Call-ID. Dispatchers refuse a flow signed with a replaced secret, so such a flow
    /// is signed again.
    fn parties(&self, bytes: &mut Vec<u8>, flow_key: Option<&Secret>) {
        let lines = self.subscription.dialog.route_lines();
        let renewed = flow_key.and_then(|key| renewed_flow(&self.subscription.dialog, key));
        match renewed.as_ref().and_then(|(token, renewed)| Some((lines.split_once(token)?, renewed))) {
            Some(((before, behind), renewed)) => push(bytes, &[before, renewed, behind]),
            None => push(bytes, &[lines]),
        }
        push(bytes, &[self.subscription.dialog.parties_lines()]);
    }

    fn state(&self, bytes: &mut Vec<u8>, rates: &str) {
        let Some(reason) = self.ended else {
            let state = if self.subscription.is_pending() { "pending" } else { "active" };
            push(bytes, &["Subscription-State: ", state]);
            // Phones refresh after nine tenths of this time, which is too late if a short time is rounded up.
            let left = match self.subscription.expires_at.0.saturating_sub(self.now.0) {
                millis @ 1_000..10_000 => (millis / 1_000) as u32,
                _ => self.subscription.expires_at.seconds_after(self.now),
            };
            number(bytes, ";expires=", left.into(), "");
            return push(bytes, &[rates, "\r\n"]);
        };
        push(bytes, &["Subscription-State: terminated;reason=", reason, "\r\n"]);
    }
}

/// Returns the recorded flow token with its successor, if another key has signed it.
pub(super) fn renewed_flow<'a>(dialog: &'a Dialog, key: &Secret) -> Option<(&'a str, String)> {
    let recorded = route_user(route_uri(dialog.route_set().next()?.as_bytes())?)?;
    Some((recorded, FlowToken::resealed(recorded, key)?))
}

/// Inlined, so that a constant text is copied without a call.
#[inline(always)]
fn push<const N: usize>(bytes: &mut Vec<u8>, texts: &[&str; N]) {
    texts.iter().for_each(|text| bytes.extend_from_slice(text.as_bytes()));
}

fn number(bytes: &mut Vec<u8>, before: &str, number: u64, behind: &str) {
    bytes.extend_from_slice(before.as_bytes());
    push_decimal(bytes, number);
    bytes.extend_from_slice(behind.as_bytes());
}

#[cfg(test)]
mod tests {
    use proto::v1;

    use super::*;
    use crate::shard::{Dialog, DialogFields, SharedValues};

    fn dialog() -> Dialog {
        over("token")
    }

    fn over(flow: &str) -> Dialog {
        let first = format!("<sip:{flow}@127.0.0.1:5070;transport=tcp;lr>");
        let fields = DialogFields {
            remote_target: "sip:bob@192.0.2.7:5062",
            route_set: [&*first, "<sip:192.0.2.1:5060;lr>"].into_iter().collect(),
            local_party: "sip:alice@lab.test",
            local_tag: "ours",
            remote_party: "sip:bob@lab.test",
            remote_tag: "theirs",
            call_id: "call",
            shared: SharedValues {
                contact: "sip:192.0.2.1:5060",
                event: "presence",
                content_type: "application/pidf+xml",
                tenant: "",
            },
            event_id: "7",
            ..DialogFields::default()
        };
        let fields = v1::Subscribe { dialog: fields.lines(), ..v1::Subscribe::default() };
        Dialog::of(&fields).unwrap()
    }

    fn text(ended: Option<&str>) -> String {
        written(&dialog(), ended, false, Some(Composed::of("<presence/>".into())))
    }

    fn written(dialog: &Dialog, ended: Option<&str>, pending: bool, shown: Option<Composed>) -> String {
        let mut dialog = dialog.clone();
        dialog.numbers.state =
            if pending { crate::shard::WatcherStatus::Pending } else { crate::shard::WatcherStatus::Active };
        let (owner, asked_at, expires_at) = (placement::NodeId(1), Default::default(), Timestamp(60_500));
        let subscription = &Subscription { dialog, owner, epoch: 1, asked_at, expires_at, ended: None };
        let notify = Notify {
            subscription,
            cseq: 4097,
            version: 12,
            ended,
            now: Timestamp(0),
            branch: &"z9hG4bK-1".into(),
        };
        let body = shown.map(|shown| Body { document: Arc::new(shown), is_deflated: false });
        let bytes = notify.write("127.0.0.1:7101", Some(&Secret::new("new")), "", 0, body.as_ref());
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[test]
    fn a_notify_follows_the_route_set_and_echoes_the_event_with_its_id() {
        let text = text(None);

        assert!(text.starts_with("NOTIFY sip:bob@192.0.2.7:5062 SIP/2.0\r\n"), "{text}");
        let first = text.find("Route: <sip:token@").unwrap();
        let second = text.find("Route: <sip:192.0.2.1:5060;lr>").unwrap();
        assert!(first < second);
        assert!(
            text.contains("From: <sip:alice@lab.test>;tag=ours\r\nTo: <sip:bob@lab.test>;tag=theirs\r\n")
        );
        assert!(text.contains("Event: presence;id=7\r\nSubscription-State: active;expires=61\r\n"));
        assert!(text.ends_with("\r\n\r\n<presence/>"));
    }

    #[test]
    fn the_version_is_inserted_into_the_document() {
        let shown = Composed { version_at: Some(3), ..Composed::of("<v=>".into()) };

        let text = written(&dialog(), None, false, Some(shown));

        assert!(text.ends_with("Content-Length: 6\r\n\r\n<v=12>"), "{text}");
    }

    #[test]
    fn a_flow_signed_with_a_replaced_secret_is_signed_again() {
        let [listener, remote] = ["192.0.2.1:5060", "198.51.100.7:40000"].map(|text| text.parse().unwrap());
        let flow = FlowToken { transport: sip::Transport::Tls, listener, remote, connection: 7 };
        let [old, new] = ["old", "new"].map(|secret| flow.seal(&Secret::new(secret)));

        let [of_old, of_new] = [&old, &new].map(|token| written(&over(token), None, false, None));

        assert!(
            of_old.contains(&format!(
                "\r\nRoute: <sip:{new}@127.0.0.1:5070;transport=tcp;lr>\r\nRoute: <sip:192"
            ))
        );
        assert_eq!(of_old, of_new);
    }

    #[test]
    fn a_pending_watcher_is_sent_its_state_without_a_document() {
        let text = written(&dialog(), None, true, None);

        assert!(text.contains("Subscription-State: pending;expires=61\r\n"), "{text}");
        assert!(!text.contains("Content-Type") && text.ends_with("Content-Length: 0\r\n\r\n"), "{text}");
    }

    #[test]
    fn the_last_notify_has_the_reason_of_the_end() {
        assert!(text(Some("timeout")).contains("Subscription-State: terminated;reason=timeout\r\n"));
    }
}
