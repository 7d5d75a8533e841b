//! The requests that this proxy itself sends in the transaction of an INVITE.
//!
//! The ACK is for a call that one server refused while another is tried (RFC 3261 17.1.1.3). The phone does not see this refusal, so
//! the proxy must acknowledge it, or the server repeats it. The CANCEL (RFC 3261 9.1) is for a phone that is not to ring any longer.

use bytes::Bytes;
use sip::{Message, Name, RequestWriter};

/// `invite` is the request as the server received it.
pub fn acknowledgement(invite: &Message, refusal: &Message) -> Option<Bytes> {
    in_transaction(invite, "ACK", refusal.text(Name::To)?)
}

pub fn cancellation(invite: &Message) -> Option<Bytes> {
    in_transaction(invite, "CANCEL", invite.text(Name::To)?)
}

fn in_transaction(invite: &Message, method: &str, to: &str) -> Option<Bytes> {
    let via = String::from_utf8_lossy(invite.values(Name::Via).next()?);
    let request =
        RequestWriter::new(method, invite.request_uri()).header("Via", via).header("Max-Forwards", 70);
    let routes = invite.headers(Name::Route).map(String::from_utf8_lossy);
    let request = routes
        .fold(request, |request, route| request.header("Route", route))
        .header("From", invite.text(Name::From)?)
        .header("To", to)
        .header("Call-ID", invite.call_id())
        .header("CSeq", format_args!("{} {method}", invite.cseq().ok()?.number));
    Some(request.finish())
}

#[cfg(test)]
mod tests {
    use sip::{MessageLimits, ResponseWriter};

    use super::*;

    #[test]
    fn the_ack_belongs_to_the_transaction_of_the_invite_and_has_the_tag_of_the_refusal() {
        let invite = invite();
        let refusal = parse(ResponseWriter::new(&invite, 503).to_tag("no").finish());

        let ack = parse(acknowledgement(&invite, &refusal).unwrap());

        assert_eq!((ack.method_text(), ack.request_uri()), ("ACK", "sip:bob@lab.test"));
        assert_eq!(ack.vias().count(), 1);
        assert_eq!(ack.via().unwrap().branch, Some("z9hG4bK1"));
        assert_eq!(ack.values(Name::Route).collect::<Vec<_>>(), [b"<sip:a;lr>", b"<sip:b;lr>"]);
        assert_eq!((ack.to().unwrap().tag(), ack.cseq().unwrap().number), (Some("no"), 7));
        assert_eq!(ack.check(), Ok(()));
    }

    #[test]
    fn a_cancel_has_the_via_and_route_of_its_invite() {
        let invite = invite();

        let cancel = parse(cancellation(&invite).unwrap());

        assert_eq!((cancel.method_text(), cancel.check()), ("CANCEL", Ok(())));
        for name in [Name::Via, Name::Route, Name::From, Name::To, Name::CallId] {
            assert_eq!(cancel.header(name), invite.header(name));
        }
    }

    fn invite() -> Message {
        let invite = "INVITE sip:bob@lab.test SIP/2.0\r\nVia: SIP/2.0/UDP us;branch=z9hG4bK1\r\n\
            Via: SIP/2.0/UDP phone;branch=z9hG4bK0\r\nRoute: <sip:a;lr>, <sip:b;lr>\r\nMax-Forwards: 69\r\n\
            From: <sip:alice@lab.test>;tag=a\r\nTo: <sip:bob@lab.test>\r\nCall-ID: c\r\nCSeq: 7 INVITE\r\n\
            Content-Length: 0\r\n\r\n";
        parse(invite.into())
    }

    fn parse(bytes: Bytes) -> Message {
        Message::parse(bytes, &MessageLimits::default()).unwrap()
    }
}
