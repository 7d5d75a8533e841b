//! The branches of this proxy's Vias, which contain all that is needed to return a response.
//!
//! Towards a manager the branch is a hash of the phone's transaction (RFC 3261 16.11, 17.2.3), so a retransmission gets the same
//! branch. The number of the attempt and the phone's listener and connection follow, so a response can be returned without any
//! stored state.
//!
//! Towards a phone the branch is a keyed hash of the manager's branch. The response to a NOTIFY may arrive at any dispatcher that
//! shares the listener, and from another port than the phone's, so only the branch identifies its transaction. Managers count their
//! branches. Without the keyed hash, a third party could guess one and end another user's subscription with a 481, or suppress a
//! NOTIFY with a 200.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, SocketAddr};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use sip::digits::push_hex;
use sip::header::via::BRANCH_COOKIE as COOKIE;
use sip::{CheckedHeaders, Message, Method, Name, Secret, SigningKey};
use smallvec::SmallVec;

use crate::local_addresses::Flow;

/// Begins the branches of pings. Branches of forwarded requests continue in lower-case hexadecimal instead.
const PING: &str = "z9hG4bKping-";

/// Identifies a pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub u128);

/// The branch of a request towards a manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InnerBranch {
    pub key: Key,
    pub listener: usize,
    pub connection: u64,
}

impl InnerBranch {
    /// Returns the same branch for every retransmission of a request over the same flow.
    pub fn of(request: &Message, checked: &CheckedHeaders, flow: &Flow) -> InnerBranch {
        InnerBranch {
            key: key(request, checked, request.method_text(), flow),
            listener: flow.listener,
            connection: flow.connection,
        }
    }

    pub fn text(&self) -> String {
        let mut text = beginning(self.key);
        text.push_str("0.");
        push_hex(&mut text, self.listener as u128, 1);
        text.push('.');
        push_hex(&mut text, self.connection.into(), 1);
        text
    }

    /// Returns `None` for a branch of another element.
    pub fn parse(branch: &str) -> Option<InnerBranch> {
        let (key, behind) = branch.strip_prefix(COOKIE)?.split_at_checked(KEY_DIGITS)?;
        let mut parts = behind.strip_prefix('.')?.split('.');
        let _attempt = from_hex(parts.next()?)?;
        let listener = from_hex(parts.next()?)?.try_into().ok()?;
        let connection = from_hex(parts.next()?)?.try_into().ok()?;
        parts.next().is_none().then_some(InnerBranch { key: Key(from_hex(key)?), listener, connection })
    }
}

/// Hexadecimal digits of the key in a branch towards a manager.
const KEY_DIGITS: usize = 32;
/// Hexadecimal digits of the hash in a branch towards a phone: 80 bits, because a manager accepts a response for 32 s.
const OUTER_DIGITS: usize = 20;

/// Creates and verifies the branches of requests towards phones.
pub struct OuterBranches {
    secret: Secret,
    /// For branches that contain the manager's Via.
    via_key: Secret,
}

/// Identifies the transaction of a manager: the sent-by and the branch of its Via.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagerVia {
    pub address: SocketAddr,
    pub branch: String,
}

/// Length in bytes of the signature in a branch that contains a Via: the same strength as [`OUTER_DIGITS`].
const SEAL: usize = OUTER_DIGITS / 2;
/// In bytes. The branches of managers are shorter; a longer one stays in its Via.
const LONGEST_BRANCH: usize = 64;
/// More bytes than the seal, an IPv6 address with its port, and the longest branch need.
const MAX_SEALED: usize = 128;

type SealedVia = SmallVec<u8, MAX_SEALED>;

impl OuterBranches {
    pub fn new(secret: &Secret) -> OuterBranches {
        OuterBranches { secret: secret.derive("branch"), via_key: secret.derive("via") }
    }

    /// Returns a branch that contains the manager's Via, encrypted and signed, so that the phone does not see it. The same for each
    /// retransmission. `None` if the manager's branch is longer than `LONGEST_BRANCH`.
    pub fn seal(&self, address: SocketAddr, manager_branch: &str) -> Option<String> {
        if manager_branch.len() > LONGEST_BRANCH {
            return None;
        }
        let mut sealed = SealedVia::from([0; SEAL]);
        match address.ip() {
            IpAddr::V4(ip) => sealed.extend_from_slice_copy(&ip.octets()),
            IpAddr::V6(ip) => sealed.extend_from_slice_copy(&ip.octets()),
        }
        sealed.extend_from_slice_copy(&address.port().to_be_bytes());
        sealed.extend_from_slice_copy(manager_branch.as_bytes());
        sealed.push(u8::from(address.is_ipv6()));
        let key = self.via_key.keys().next()?;
        let (seal, text) = sealed.split_at_mut(SEAL);
        seal.copy_from_slice(&seal_of(key, text));
        encrypt(key, text, seal);
        let mut encoded = [0; 2 * MAX_SEALED];
        let length = URL_SAFE_NO_PAD.encode_slice(sealed, &mut encoded).ok()?;
        Some([COOKIE, str::from_utf8(&encoded[..length]).ok()?].concat())
    }

    /// Returns the manager's Via from a branch that [`OuterBranches::seal`] made.
    pub fn open(&self, branch: &str) -> Option<ManagerVia> {
        let mut sealed = [0; MAX_SEALED];
        let length = URL_SAFE_NO_PAD.decode_slice(branch.strip_prefix(COOKIE)?, &mut sealed).ok()?;
        let (seal, encrypted) = sealed[..length].split_first_chunk::<SEAL>()?;
        let text = self.via_key.keys().find_map(|key| {
            let mut text = SealedVia::from(encrypted);
            encrypt(key, &mut text, seal);
            (seal_of(key, &text) == *seal).then_some(text)
        })?;
        let (kind, text) = text.split_last()?;
        let (ip, rest) = match kind {
            0 => text.split_first_chunk::<4>().map(|(ip, rest)| (IpAddr::from(*ip), rest))?,
            _ => text.split_first_chunk::<16>().map(|(ip, rest)| (IpAddr::from(*ip), rest))?,
        };
        let (port, branch) = rest.split_first_chunk()?;
        let address = SocketAddr::new(ip, u16::from_be_bytes(*port));
        Some(ManagerVia { address, branch: String::from_utf8(branch.to_vec()).ok()? })
    }

    pub fn of(&self, manager_branch: &str) -> String {
        let mut text = String::with_capacity(COOKIE.len() + OUTER_DIGITS);
        text.push_str(COOKIE);
        push_hex(&mut text, number_of(self.secret.sign(&[manager_branch.as_bytes()])), OUTER_DIGITS);
        text
    }

    pub fn is_ours(&self, branch: &str, manager_branch: &str) -> bool {
        let number = branch.strip_prefix(COOKIE).filter(|number| number.len() == OUTER_DIGITS);
        let Some(number) = number.and_then(from_hex) else { return false };
        self.secret.keys().any(|key| number_of(key.sign(&[manager_branch.as_bytes()])) == number)
    }
}

fn number_of(signature: [u8; 32]) -> u128 {
    let number = u128::from_be_bytes(*signature.first_chunk().expect("a signature has 32 bytes"));
    number >> (4 * (KEY_DIGITS - OUTER_DIGITS))
}

fn seal_of(key: &SigningKey, text: &[u8]) -> [u8; SEAL] {
    *key.sign(&[b"seal", text]).first_chunk().expect("a signature has 32 bytes")
}

/// XORs the text with a key stream made from the key and the seal. Applying it twice restores the text.
fn encrypt(key: &SigningKey, text: &mut [u8], seal: &[u8]) {
    for (number, block) in (0u8..).zip(text.chunks_mut(32)) {
        let pad = key.sign(&[b"pad", seal, &[number]]);
        block.iter_mut().zip(pad).for_each(|(byte, pad)| *byte ^= pad);
    }
}

/// Returns the forwarded request as a new transaction (RFC 3261 8.1.1.7): a manager repeats its 503 for the old branch even when it
/// serves again. After nine attempts the branch stays the same.
pub fn attempted_again(request: &Bytes, key: Key) -> Bytes {
    let beginning = beginning(key);
    let mut bytes = request.to_vec();
    let found = bytes.windows(beginning.len()).position(|window| window == beginning.as_bytes());
    let attempt = found.and_then(|at| bytes.get_mut(at + beginning.len()));
    if let Some(attempt @ b'0'..=b'8') = attempt {
        *attempt += 1;
    }
    bytes.into()
}

/// Returns the part of the branch that all attempts of a request share; the digit of the attempt follows.
fn beginning(key: Key) -> String {
    let mut text = String::with_capacity(64);
    text.push_str(COOKIE);
    push_hex(&mut text, key.0, KEY_DIGITS);
    text.push('.');
    text
}

pub fn ping(sequence: u32) -> String {
    format!("{PING}{sequence:x}")
}

/// Returns the number of the ping that has this branch.
pub fn ping_sequence(branch: &str) -> Option<u32> {
    u32::from_str_radix(branch.strip_prefix(PING)?, 16).ok()
}

/// Returns the keys of the requests that a CANCEL may refer to: it differs from its request only in the method (RFC 3261 9.1).
pub fn cancelled(cancel: &Message, checked: &CheckedHeaders, flow: &Flow) -> impl Iterator<Item = Key> {
    Method::CANCELLABLE.iter().map(move |method| key(cancel, checked, method.as_str(), flow))
}

/// Returns the To-tag of a response that this proxy creates: the same for every retransmission of the request.
pub fn to_tag(request: &Message) -> String {
    let mut hasher = DefaultHasher::new();
    hash_request(request, &mut hasher);
    request.header(Name::CSeq).hash(&mut hasher);
    let mut text = String::with_capacity(16);
    push_hex(&mut text, hasher.finish().into(), 16);
    text
}

/// Returns the same key for every retransmission of a request with this method.
fn key(request: &Message, checked: &CheckedHeaders, method: &str, flow: &Flow) -> Key {
    let mut hasher = DefaultHasher::new();
    let CheckedHeaders { via, cseq, .. } = checked;
    (via.branch, via.host, via.port).hash(&mut hasher);
    // Separates phones that send identical requests, such as copies of one configuration behind two NATs.
    (flow.listener, flow.remote, flow.connection).hash(&mut hasher);
    match via.unique_branch() {
        // The Call-ID separates the requests of phones that reuse a branch.
        Some(_) => request.header(Name::CallId).hash(&mut hasher),
        None => hash_request(request, &mut hasher),
    }
    (cseq.number, method).hash(&mut hasher);
    let halves = [0u8, 1].map(|half| {
        let mut hasher = hasher.clone();
        half.hash(&mut hasher);
        u128::from(hasher.finish())
    });
    Key(halves[0] << 64 | halves[1])
}

fn hash_request(request: &Message, hasher: &mut DefaultHasher) {
    request.request_uri().hash(hasher);
    for name in [Name::CallId, Name::From, Name::To] {
        request.header(name).hash(hasher);
    }
}

/// Parses what `push_hex` wrote; `None` for any other text or a longer number.
fn from_hex(text: &str) -> Option<u128> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    if !(1..=32).contains(&text.len()) {
        return None;
    }
    text.bytes().try_fold(0, |number, byte| Some(number << 4 | u128::from(digit(byte)?)))
}

#[cfg(test)]
mod tests {
    use sip::{MessageLimits, Transport};

    use super::*;

    #[test]
    fn a_branch_reads_back() {
        let branch = InnerBranch { key: Key(0xabc), listener: 3, connection: 0x1f_0000_0001 };

        assert_eq!(branch.text(), "z9hG4bK00000000000000000000000000000abc.0.3.1f00000001");
        assert_eq!(InnerBranch::parse(&branch.text()), Some(branch));
    }

    #[test]
    fn another_attempt_has_another_branch_for_the_same_request() {
        let branch = InnerBranch { key: Key(0xabc), listener: 3, connection: 7 };
        let request = Bytes::from(format!("Via: SIP/2.0/TCP h;branch={}\r\n", branch.text()));

        let again = (0..20).fold(attempted_again(&request, branch.key), |request, _| {
            let text = std::str::from_utf8(&request).unwrap();
            assert_eq!(InnerBranch::parse(text.trim_end().rsplit_once('=').unwrap().1), Some(branch));
            attempted_again(&request, branch.key)
        });

        assert_ne!(attempted_again(&request, branch.key), request);
        assert_eq!(again.len(), request.len());
    }

    #[test]
    fn a_branch_of_another_shape_is_not_ours() {
        for text in [
            "",
            "z9hG4bK",
            "z9hG4bKabc",
            "z9hG4bKabc.0.0",
            "z9hG4bKabc.0.0.0.0",
            "z9hG4bKxyz.0.0.0",
            "abc.0.0.0",
        ] {
            assert_eq!(InnerBranch::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_ping_is_no_forwarded_request() {
        assert_eq!(ping_sequence(&ping(77)), Some(77));
        assert_eq!(InnerBranch::parse(&ping(77)), None);
    }

    #[test]
    fn a_branch_towards_a_phone_cannot_be_made_without_the_secret() {
        let (ours, other) =
            (OuterBranches::new(&Secret::new("ours")), OuterBranches::new(&Secret::new("other")));

        let branch = ours.of("z9hG4bKmanager");

        assert!(ours.is_ours(&branch, "z9hG4bKmanager"));
        assert!(!ours.is_ours(&branch, "z9hG4bKmanager2"));
        assert!(!other.is_ours(&branch, "z9hG4bKmanager"));
    }

    #[test]
    fn a_branch_hides_the_managers_via_from_all_without_the_secret() {
        let (ours, other) =
            (OuterBranches::new(&Secret::new("ours")), OuterBranches::new(&Secret::new("other")));
        for address in ["10.0.0.11:7101", "[2001:db8::11]:7101"] {
            for branch in ["z9hG4bK0-1", "z9hG4bK12345678-12345678901234567890", ""] {
                let via = ManagerVia { address: address.parse().unwrap(), branch: branch.into() };

                let sealed = ours.seal(via.address, &via.branch).unwrap();

                assert_eq!(ours.open(&sealed), Some(via.clone()));
                assert_eq!(
                    ours.seal(via.address, &via.branch),
                    Some(sealed.clone()),
                    "a repeat has the same one"
                );
                assert_eq!((other.open(&sealed), ours.open(&sealed[..sealed.len() - 1])), (None, None));
                assert!(
                    sealed.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)),
                    "{sealed}"
                );
            }
        }
        let long = ManagerVia { address: "10.0.0.11:7101".parse().unwrap(), branch: "x".repeat(65) };
        assert_eq!(
            (ours.seal(long.address, &long.branch), ours.open("z9hG4bK"), ours.open(&ours.of("z9hG4bK1"))),
            (None, None, None)
        );
    }

    #[test]
    fn a_branch_made_with_the_previous_secret_still_leads_to_its_manager() {
        let old = OuterBranches::new(&Secret::new("old"));
        let new = OuterBranches::new(&Secret::new("new").accepting(["older", "old"]));
        let via = ManagerVia { address: "10.0.0.11:7101".parse().unwrap(), branch: "z9hG4bK0-1".into() };

        assert_eq!(new.open(&old.seal(via.address, &via.branch).unwrap()), Some(via.clone()));
        assert!(new.is_ours(&old.of("z9hG4bKmanager"), "z9hG4bKmanager"));
        assert_eq!(old.open(&new.seal(via.address, &via.branch).unwrap()), None);
    }

    #[test]
    fn a_cancel_matches_its_request_and_no_other() {
        let flow = Flow {
            transport: Transport::Udp,
            listener: 0,
            remote: "192.0.2.9:5060".parse().unwrap(),
            connection: 0,
        };
        let key = |branch: &str| {
            let publish = request("PUBLISH", branch);
            InnerBranch::of(&publish, &publish.checked().unwrap(), &flow).key
        };

        for branch in ["z9hG4bK1", "1"] {
            let cancel = request("CANCEL", branch);
            let about: Vec<_> = cancelled(&cancel, &cancel.checked().unwrap(), &flow).collect();

            assert!(about.contains(&key(branch)));
            assert!(!about.contains(&key("z9hG4bK2")) && !about.contains(&key("2")));
        }
    }

    fn request(method: &str, branch: &str) -> Message {
        let text = format!(
            "{method} sip:b@x SIP/2.0\r\nVia: SIP/2.0/UDP h;branch={branch}\r\nFrom: <sip:a@x>;tag=1\r\n\
             To: <sip:b@x>\r\nCall-ID: c\r\nCSeq: 1 {method}\r\n\r\n"
        );
        Message::parse(text.into(), &MessageLimits::default()).unwrap()
    }
}
