//! The requests of phones, and helpers to read the messages that phones receive.

use sip::digest::{self, Algorithm, Credentials};
use sip::{Message, Method, Name};

pub const PHONE: &str = "198.51.100.7:40000";

/// The headers of most SUBSCRIBEs and PUBLISHes.
pub const PRESENCE: &str = "Event: presence\nExpires: 600\n";

/// The packages in Allow-Events.
pub const EVENTS: &str =
    "presence, dialog, message-summary, as-feature-event, presence.winfo, dialog.winfo, reg";

pub const OPEN: &str = r#"<presence xmlns="urn:ietf:params:xml:ns:pidf" entity="sip:alice@lab.test"><tuple id="t1"><status><basic>open</basic></status></tuple></presence>"#;

/// A SUBSCRIBE of bob to alice. `cseq` also makes the branch unique; `more`: further header lines.
pub fn subscribe(cseq: u32, to_tag: &str, more: &str) -> String {
    let to_tag = if to_tag.is_empty() { String::new() } else { format!(";tag={to_tag}") };
    format!(
        "SUBSCRIBE sip:alice@lab.test SIP/2.0\n\
         Via: SIP/2.0/UDP 10.0.0.7:5062;branch=z9hG4bKs{cseq};rport\n\
         Max-Forwards: 70\n\
         From: <sip:bob@lab.test>;tag=b\n\
         To: <sip:alice@lab.test>{to_tag}\n\
         Call-ID: watch\n\
         CSeq: {cseq} SUBSCRIBE\n\
         Contact: <sip:bob@10.0.0.7:5062>\n\
         {more}Content-Length: 0\n\n",
    )
}

/// A PUBLISH of alice.
pub fn publish(cseq: u32, more: &str, body: &str) -> String {
    let content = if body.is_empty() { "" } else { "Content-Type: application/pidf+xml\n" };
    format!(
        "PUBLISH sip:alice@lab.test SIP/2.0\n\
         Via: SIP/2.0/UDP 10.0.0.8:5062;branch=z9hG4bKp{cseq};rport\n\
         Max-Forwards: 70\n\
         From: <sip:alice@lab.test>;tag=a\n\
         To: <sip:alice@lab.test>\n\
         Call-ID: publish\n\
         CSeq: {cseq} PUBLISH\n\
         {more}{content}Content-Length: ?\n\n{body}",
    )
}

/// Returns the first NOTIFY among these messages.
pub fn notify(sent: &[Message]) -> &Message {
    sent.iter().find(|sent| sent.is_request() && sent.method() == Method::Notify).expect("a NOTIFY")
}

pub fn statuses(sent: &[Message]) -> Vec<u16> {
    sent.iter().filter_map(Message::status).collect()
}

pub fn header(message: &Message, name: Name) -> &str {
    message.text(name).unwrap_or_else(|| panic!("no {name:?} in {}", text(message)))
}

pub fn text(message: &Message) -> String {
    String::from_utf8_lossy(message.bytes()).into_owned()
}

pub fn body(message: &Message) -> String {
    String::from_utf8_lossy(&message.body()).into_owned()
}

pub fn to_tag(answer: &Message) -> String {
    answer.to().unwrap().tag().unwrap_or_default().to_owned()
}

pub fn cseq(message: &Message) -> u32 {
    message.cseq().unwrap().number
}

/// A client's response to a challenge.
pub struct Login {
    pub nonce: String,
    pub response: String,
}

/// Answers the challenge of `algorithm` with qop `auth` and the cnonce `c`. The password is the user name followed by `pw`.
pub fn login(
    challenged: &Message,
    algorithm: Algorithm,
    user: &str,
    method: &str,
    uri: &str,
    nc: &str,
) -> Login {
    let nonce = nonce(challenged, algorithm);
    Login { response: response(&nonce, algorithm, user, method, uri, nc), nonce }
}

/// Returns the nonce of the challenge with this algorithm.
pub fn nonce(challenged: &Message, algorithm: Algorithm) -> String {
    let wanted = format!("algorithm={}", algorithm.as_str());
    let challenges = challenged.headers(Name::WwwAuthenticate).map(String::from_utf8_lossy);
    let challenge =
        challenges.into_iter().find(|line| line.contains(&wanted)).expect("a challenge with this algorithm");
    let nonce = challenge.split("nonce=\"").nth(1).and_then(|rest| rest.split('"').next());
    nonce.expect("a nonce").to_owned()
}

/// Returns an Authorization header with the first response to a nonce.
pub fn authorization(nonce: &str, algorithm: Algorithm, user: &str, method: &str, uri: &str) -> String {
    let response = response(nonce, algorithm, user, method, uri, "00000001");
    format!(
        "Authorization: Digest username=\"{user}\", realm=\"lab.test\", nonce=\"{nonce}\", uri=\"{uri}\", \
         response=\"{response}\", cnonce=\"c\", nc=00000001, qop=auth, algorithm={}\n",
        algorithm.as_str()
    )
}

/// Returns the digest response for a nonce.
pub fn response(nonce: &str, algorithm: Algorithm, user: &str, method: &str, uri: &str, nc: &str) -> String {
    let credentials = Credentials {
        username: user.into(),
        realm: "lab.test".into(),
        nonce: nonce.into(),
        uri: uri.into(),
        response: "".into(),
        algorithm,
        qop: Some("auth"),
        nc: Some(nc),
        cnonce: Some("c"),
    };
    let ha1 = digest::ha1(algorithm, user, "lab.test", &format!("{user}pw"));
    digest::response(&credentials, method, &ha1, b"").expect("qop, nc and cnonce are set")
}

/// A SUBSCRIBE of `watcher` to `presentity`, both users of lab.test. `cseq` also makes the branch unique.
pub fn watch(watcher: &str, presentity: &str, cseq: u32, to_tag: &str, more: &str) -> String {
    let request = subscribe(cseq, to_tag, more).replace("sip:alice@", "sip:\0@");
    let request = request.replace("sip:bob@", &format!("sip:{watcher}@")).replace('\0', presentity);
    let call = format!("{watcher}-{presentity}");
    request
        .replace("Call-ID: watch", &format!("Call-ID: {call}"))
        .replace("z9hG4bKs", &format!("z9hG4bK{call}"))
}

/// A PUBLISH of a user of lab.test with this note.
pub fn note(user: &str, cseq: u32, note: &str) -> String {
    let document = OPEN.replace("</status>", &format!("</status><note>{note}</note>"));
    publish(cseq, PRESENCE, &document).replace("alice", user).replace("z9hG4bKp", &format!("z9hG4bKp{user}-"))
}

/// A PUBLISH of a PBX with one call of a user.
pub fn call(user: &str, cseq: u32, id: &str, state: &str) -> String {
    let document = format!(
        "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='0' state='full' entity='sip:alice@lab.test'>\
         <dialog id='{id}' call-id='{id}' local-tag='l' remote-tag='r'><state>{state}</state></dialog></dialog-info>"
    );
    let request =
        publish(cseq, "Event: dialog\nExpires: 600\n", &document).replace("pidf+xml", "dialog-info+xml");
    let request = request.replace("alice", user).replace("z9hG4bKp", &format!("z9hG4bKc{user}-"));
    request.replace("Call-ID: publish", &format!("Call-ID: {user}-{id}"))
}

/// Returns the version of the first element with this name in a body.
pub fn version(notify: &Message, element: &str) -> u32 {
    let body = body(notify);
    let (_, tag) =
        body.split_once(&format!("<{element} ")).unwrap_or_else(|| panic!("no {element} in {body}"));
    tag.split_once("version=\"").unwrap().1.split('"').next().unwrap().parse().unwrap()
}
