//! Decides whether a REGISTER proves its user, once the PBX has accepted it.
//!
//! A 200 alone proves little: a PBX may accept a user without a password, accept one user's password for another user, or ignore the
//! domain. A dispatcher cannot check the digest, so it checks that the PBX has demanded this digest from this user.

use limits::Cache;
use placement::PresentityKey;
use sip::control::{PbxVouch, VouchFlaw};
use sip::{Contacts, Message, Name, OwnRequests, Secret, digest};

use crate::local_addresses::Flow;

pub struct Vouching {
    keys: OwnRequests,
    /// The fingerprints of the nonces that PBXs have issued. The managers know the nonce of each vouch, so old ones may be dropped.
    issued: Cache<u64, ()>,
}

/// What the operator has entered about a PBX that vouches.
#[derive(Clone, Copy)]
pub struct VouchingPbx<'a> {
    pub server: &'a str,
    pub has_several_domains: bool,
    pub proxies: &'a [ipnet::IpNet],
}

/// In bytes.
const MAX_REALM: usize = 128;
const MAX_INSTANCE: usize = 128;

impl Vouching {
    pub fn new(secret: &Secret, max_nonces: usize) -> Vouching {
        Vouching { keys: OwnRequests::new(secret), issued: Cache::new(max_nonces) }
    }

    /// Records the nonces in the PBX's 401 or 407 to a REGISTER.
    pub fn handle_challenge(&mut self, pbx: VouchingPbx<'_>, challenge: &Message) {
        let Some(user) = registering_user(challenge) else { return };
        for (realm, nonce) in digest::issued_nonces(challenge) {
            self.issued.insert(self.keys.nonce_fingerprint(pbx.server, user.as_str(), &realm, &nonce), ());
        }
    }

    /// Returns what a 200 that lists the Contact would prove.
    pub fn judge(&mut self, pbx: VouchingPbx<'_>, register: &Message, from: &Flow) -> PbxVouch {
        match self.nonce_of(pbx, register, from) {
            Ok(nonce) if self.issued.get(&nonce).is_some() => PbxVouch { nonce, flaw: None },
            Ok(nonce) => PbxVouch { nonce, flaw: Some(VouchFlaw::UnknownNonce) },
            Err(flaw) => PbxVouch { nonce: 0, flaw: Some(flaw) },
        }
    }

    fn nonce_of(&self, pbx: VouchingPbx<'_>, register: &Message, from: &Flow) -> Result<u64, VouchFlaw> {
        let source = from.remote.ip().to_canonical();
        if is_proxied(register) || pbx.proxies.iter().any(|network| network.contains(&source)) {
            return Err(VouchFlaw::Proxied);
        }
        let user = registering_user(register).ok_or(VouchFlaw::OtherLogin)?;
        if register.header(Name::Authorization).is_none()
            && register.header(Name::ProxyAuthorization).is_none()
        {
            return Err(VouchFlaw::Unchallenged);
        }
        let credentials = digest::sole_credentials(register).ok_or(VouchFlaw::Ambiguous)?;
        if PresentityKey::of_username(&credentials.username, user.domain(), None).as_ref() != Some(&user) {
            return Err(VouchFlaw::OtherLogin);
        }
        if pbx.has_several_domains && !credentials.realm.eq_ignore_ascii_case(user.domain()) {
            return Err(VouchFlaw::OtherRealm);
        }
        Ok(self.keys.nonce_fingerprint(pbx.server, user.as_str(), &credentials.realm, &credentials.nonce))
    }
}

/// Returns the realm of a REGISTER's digest, if a parameter of the Path can carry it.
pub fn realm_of(register: &Message) -> Option<Box<str>> {
    let realm = digest::sole_credentials(register)?.realm;
    let fits = (1..=MAX_REALM).contains(&realm.len()) && !realm.contains([',', ';', '<', '>']);
    fits.then(|| Box::from(&*realm))
}

/// Returns the parameters that distinguish the flows of a phone with one Contact (RFC 5626 section 6), so that each keeps its vouch.
pub fn outbound_parameters(register: &Message) -> Option<Box<str>> {
    let Ok(Contacts::List(contacts)) = register.contacts() else { return None };
    let [contact] = contacts.as_slice() else { return None };
    let reg_id: u32 = contact.params.unquoted("reg-id")?.parse().ok()?;
    let instance = contact.params.unquoted("+sip.instance")?;
    let is_plain = instance.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"\\".contains(&byte));
    (is_plain && instance.len() <= MAX_INSTANCE)
        .then(|| format!(";+sip.instance=\"{instance}\";reg-id={reg_id}").into())
}

/// Returns whether a REGISTER has passed another proxy, whose flow all phones behind it share.
pub fn is_proxied(register: &Message) -> bool {
    register.values(Name::Via).nth(1).is_some() || register.header(Name::Path).is_some()
}

/// Returns the user of both To and From. Some PBXs choose by From whether they challenge, and others by To.
fn registering_user(message: &Message) -> Option<PresentityKey> {
    let user = PresentityKey::of(message.to().ok()?.uri)?;
    (PresentityKey::of(message.from().ok()?.uri)? == user).then_some(user)
}

#[cfg(test)]
mod tests {
    use sip::{MessageLimits, Transport};

    use super::*;

    const PBX: VouchingPbx<'_> = VouchingPbx { server: "pbx", has_several_domains: false, proxies: &[] };
    const HEAD: &str = "Via: SIP/2.0/UDP 192.0.2.7\nFrom: <sip:101@lab.test>;tag=a\nTo: <sip:101@lab.test>\n";
    const DIGEST: &str = "Authorization: Digest username=\"101\", realm=\"asterisk\", nonce=\"1/a\", uri=\"sip:lab.test\", response=\"0\"\n";

    #[test]
    fn only_the_one_digest_that_the_pbx_has_demanded_from_the_user_is_a_vouch() {
        use VouchFlaw::*;
        let twice = DIGEST.repeat(2);

        for (written, changed, flaw) in [
            ("\"101\"", "\"101\"", None),
            ("\"101\"", "\"101@lab.test\"", None),
            (DIGEST, "", Some(Unchallenged)),
            (DIGEST, twice.as_str(), Some(Ambiguous)),
            ("response=", "UserName=\"102\", response=", Some(Ambiguous)),
            ("response=", "x=\"\\\", username=102, y=\", response=", Some(Ambiguous)),
            ("\"101\"", "\"102\"", Some(OtherLogin)),
            ("\"101\"", "\"101@other.test\"", Some(OtherLogin)),
            ("From: <sip:101", "From: <sip:102", Some(OtherLogin)),
            ("1/a", "made-up", Some(UnknownNonce)),
            ("101", "102", Some(UnknownNonce)),
            ("asterisk", "other.test", Some(UnknownNonce)),
            ("From:", "Via: SIP/2.0/UDP 10.0.0.7\nFrom:", Some(Proxied)),
            ("From:", "Path: <sip:edge.test;lr>\nFrom:", Some(Proxied)),
        ] {
            let headers = [HEAD, DIGEST].concat().replace(written, changed);
            assert_eq!(flaw_of(PBX, &headers), flaw, "{headers}");
        }
    }

    #[test]
    fn the_entry_of_the_pbx_limits_its_vouches() {
        let headers = [HEAD, DIGEST].concat();
        let proxies = ["192.0.2.0/24".parse().unwrap()];

        assert_eq!(flaw_of(VouchingPbx { proxies: &proxies, ..PBX }, &headers), Some(VouchFlaw::Proxied));
        assert_eq!(
            flaw_of(VouchingPbx { has_several_domains: true, ..PBX }, &headers),
            Some(VouchFlaw::OtherRealm)
        );
        assert_eq!(
            flaw_of(VouchingPbx { server: "another", ..PBX }, &headers),
            Some(VouchFlaw::UnknownNonce)
        );
    }

    #[test]
    fn the_flows_of_one_contact_differ_by_instance_and_reg_id() {
        let both = r#";+sip.instance="<urn:uuid:1>";reg-id=2"#;
        for (parameters, reported) in
            [(both, Some(both)), (";reg-id=2", None), (r#";+sip.instance="a\"b";reg-id=2"#, None)]
        {
            let text =
                format!("REGISTER sip:lab.test SIP/2.0\r\nContact: <sip:101@desk>{parameters}\r\n\r\n");
            let register = Message::parse(text.into(), &MessageLimits::default()).unwrap();

            assert_eq!(outbound_parameters(&register).as_deref(), reported);
        }
    }

    fn flaw_of(pbx: VouchingPbx<'_>, headers: &str) -> Option<VouchFlaw> {
        let parse = |text: String| {
            Message::parse(text.replace('\n', "\r\n").into(), &MessageLimits::default()).unwrap()
        };
        let from = Flow {
            transport: Transport::Udp,
            listener: 0,
            remote: "192.0.2.7:5060".parse().unwrap(),
            connection: 0,
        };
        let mut vouching = Vouching::new(&Secret::new("lab"), 8);
        let challenge =
            format!("SIP/2.0 401 x\n{HEAD}WWW-Authenticate: Digest realm=\"asterisk\",nonce=\"1/a\"\n\n");
        vouching.handle_challenge(PBX, &parse(challenge));
        vouching.judge(pbx, &parse(format!("REGISTER sip:lab.test SIP/2.0\n{headers}\n")), &from).flaw
    }
}
