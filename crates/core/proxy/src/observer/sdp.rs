//! Whether an offer puts the other party on hold (RFC 3264 section 8.4).

use sip::{Message, Name};

/// Returns whether the offer in a request holds the audio of the call; `None` without an offer.
pub fn holds(request: &Message) -> Option<bool> {
    let kind = request.text(Name::ContentType)?.split(';').next()?.trim();
    if !kind.eq_ignore_ascii_case("application/sdp") {
        return None;
    }
    let body = request.body();
    let lines: Vec<_> = body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end).collect();
    let mut sections = lines.chunk_by(|_, next| !next.starts_with(b"m="));
    let session = sections.next().unwrap_or_default();
    // A stream with the port 0 is not used.
    let is_audio = |section: &&[&[u8]]| {
        section
            .first()
            .is_some_and(|media| media.starts_with(b"m=audio ") && !media.starts_with(b"m=audio 0 "))
    };
    let audio = sections.find(is_audio)?;
    let direction = find(audio, &DIRECTIONS).or(find(session, &DIRECTIONS));
    let has_no_address = find(audio, &[NOWHERE]).or(find(session, &[NOWHERE])).is_some();
    Some(has_no_address || matches!(direction, Some(b"a=sendonly" | b"a=inactive")))
}

const DIRECTIONS: [&[u8]; 4] = [b"a=sendrecv", b"a=sendonly", b"a=recvonly", b"a=inactive"];
/// The hold of RFC 2543.
const NOWHERE: &[u8] = b"c=IN IP4 0.0.0.0";

fn find<'a>(section: &[&'a [u8]], wanted: &[&[u8]]) -> Option<&'a [u8]> {
    section.iter().find(|line| wanted.contains(line)).copied()
}

#[cfg(test)]
mod tests {
    use sip::{MessageLimits, RequestWriter};

    use super::*;

    fn holds(lines: &str) -> Option<bool> {
        let body = lines.replace(' ', "\r\n").replace('_', " ");
        let request =
            RequestWriter::new("INVITE", "sip:b@x").body("application/sdp", body.as_bytes()).finish();
        super::holds(&Message::parse(request, &MessageLimits::default()).unwrap())
    }

    #[test]
    fn the_direction_of_the_audio_decides() {
        for (offer, expected) in [
            ("v=0 m=audio_4000_RTP/AVP_0 a=sendonly", Some(true)),
            ("v=0 a=inactive m=audio_4000_RTP/AVP_0", Some(true)),
            ("v=0 c=IN_IP4_0.0.0.0 m=audio_4000_RTP/AVP_0", Some(true)),
            ("v=0 a=inactive m=audio_4000_RTP/AVP_0 a=sendrecv", Some(false)),
            ("v=0 m=audio_4000_RTP/AVP_0 a=recvonly m=video_0_RTP/AVP_96 a=inactive", Some(false)),
            ("v=0 m=video_4000_RTP/AVP_96 a=inactive", None),
        ] {
            assert_eq!(holds(offer), expected, "{offer}");
        }
        let without = RequestWriter::new("INVITE", "sip:b@x").finish();
        assert_eq!(super::holds(&Message::parse(without, &MessageLimits::default()).unwrap()), None);
    }
}
