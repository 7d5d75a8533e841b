//! Bindings: the contacts that a user's phones registered (RFC 3261 section 10.3, RFC 5626, RFC 5627).
//!
//! Presence uses them only to see whether a user is reachable. Replacement and order still follow the rules of a registrar,
//! because phones depend on them.

use sip::control::{BindingFinding, PbxVouch};
use sip::uri::are_equivalent;

use crate::repeat::RequestId;
use crate::time::{Lifetime, Timestamp};

/// The header with which a dispatcher reports that the phone has asked the upstream to remove a binding, whatever Call-ID made it.
pub const LOG_OUT: &str = "Vedette-Log-Out";

/// The bindings of one address-of-record, oldest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Bindings {
    bindings: Vec<Binding>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Binding {
    /// The Contact URI as registered.
    pub contact: String,
    /// `+sip.instance` with its angle brackets; empty if absent.
    pub instance: String,
    /// `reg-id` (RFC 5626); 0 if absent.
    pub reg_id: u32,
    /// The `q` of the Contact, in thousandths.
    pub q: u32,
    /// The proxies on the way to the phone, as in a Route header (RFC 3327); empty if unknown.
    pub route: Box<str>,
    pub expires_at: Timestamp,
    pub call_id: String,
    pub cseq: u32,
    pub changed_by: RequestId,
    /// From level 4 on, if the upstream keeps the binding.
    pub report: Option<Box<BindingReport>>,
    /// The phone does not count as reachable. It keeps its vouch, so its subscriptions outlast a failure of its network.
    pub is_flow_dead: bool,
}

/// What a dispatcher has reported with a binding.
#[derive(Clone, Debug, PartialEq)]
pub struct BindingReport {
    /// A hash of the registered address. The upstream lists the bindings of each alias apart.
    pub address: u64,
    pub at: Timestamp,
    /// `None` unless the operator lets the upstream vouch.
    pub vouch: Option<PbxVouch>,
}

/// A REGISTER that changes bindings.
#[derive(Clone, Debug)]
pub struct Register {
    pub call_id: String,
    pub cseq: u32,
    pub id: RequestId,
    pub request: RegisterRequest,
}

#[derive(Clone, Debug)]
pub enum RegisterRequest {
    /// `Contact: *` with `Expires: 0`.
    RemoveAll,
    Contacts(Vec<ContactRequest>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct ContactRequest {
    pub contact: String,
    pub instance: String,
    pub reg_id: u32,
    pub q: u32,
    pub route: Box<str>,
    /// Zero removes the binding.
    pub lifetime: Lifetime,
    pub report: Option<Box<BindingReport>>,
}

/// Side effects of an accepted REGISTER.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Registered {
    /// The requests that are no longer in any binding. A late copy of one of them must not restore removed bindings.
    pub forgotten: Vec<RequestId>,
    /// There were too many bindings, and the one that was refreshed longest ago was removed.
    pub gave_way: bool,
    /// A contact was added, removed or changed, and not only refreshed.
    pub has_other_contacts: bool,
}

#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum RegisterRefused {
    /// RFC 3261 section 10.3 step 7: the same Call-ID with a CSeq that is not higher.
    #[error("the CSeq is not above that of the binding's last REGISTER")]
    OutOfOrder,
    #[error("an address-of-record holds at most {} bindings", Bindings::MAX)]
    TooMany,
}

impl Bindings {
    /// The maximum number of bindings of one address-of-record.
    pub const MAX: usize = 16;

    /// Applies one REGISTER. On error nothing is changed.
    ///
    /// From level 2 on requests have a branch: the CSeq is compared with all bindings of the Call-ID; beyond the limit the
    /// bindings that were refreshed longest ago are removed; Contacts are compared by RFC 3261 section 19.1.4. Below level 2 the
    /// CSeq is compared with the named contacts only, one binding too many is refused, and Contacts are compared as text.
    pub fn apply(&mut self, register: Register, now: Timestamp) -> Result<Registered, RegisterRefused> {
        let mut bindings = self.bindings.clone();
        let is_level_2 = register.id.has_branch();
        if is_level_2 {
            let mut same_call = bindings.iter().filter(|binding| binding.call_id == register.call_id);
            if same_call.any(|binding| binding.cseq >= register.cseq && now < binding.expires_at) {
                return Err(RegisterRefused::OutOfOrder);
            }
        }
        match &register.request {
            RegisterRequest::RemoveAll => {
                if bindings.iter().any(|binding| binding.is_newer_than(&register)) {
                    return Err(RegisterRefused::OutOfOrder);
                }
                bindings.clear();
            }
            RegisterRequest::Contacts(contacts) => {
                for contact in contacts {
                    replace(&mut bindings, contact, &register, now)?;
                }
            }
        }
        // An expired binding is ignored here but removed only by `expire`.
        let live = bindings.iter().filter(|binding| now < binding.expires_at).count();
        if live > Self::MAX && !is_level_2 {
            return Err(RegisterRefused::TooMany);
        }
        for _ in Self::MAX..live {
            let ages = bindings.iter().enumerate().filter(|(_, binding)| now < binding.expires_at);
            let stalest = ages
                .min_by_key(|(_, binding)| {
                    let is_new = binding.changed_by.key == register.id.key;
                    (is_new, !binding.is_of_browser(), binding.changed_by.applied_at())
                })
                .map(|(at, _)| at);
            stalest.map(|at| bindings.remove(at));
        }
        for binding in bindings.iter_mut().filter(|binding| binding.call_id == register.call_id) {
            if binding.changed_by.key != register.id.key {
                binding.changed_by = binding.changed_by.superseded();
            }
        }
        let before = std::mem::replace(&mut self.bindings, bindings);
        let is_kept = |old: &Binding| {
            self.iter()
                .any(|new| (&new.contact, &new.instance, new.q) == (&old.contact, &old.instance, old.q))
        };
        let has_other_contacts = before.len() != self.len() || !before.iter().all(is_kept);
        let requests = before.into_iter().map(|binding| binding.changed_by.superseded()).chain([register.id]);
        let forgotten = requests.filter(|request| !self.remembers(request)).collect();
        Ok(Registered { forgotten, gave_way: live > Self::MAX, has_other_contacts })
    }

    /// Returns whether this request has been applied already.
    pub fn knows(&self, request: &RequestId) -> bool {
        self.bindings.iter().any(|binding| binding.changed_by.is_repeated_by(request))
    }

    /// Returns whether a request with this key created or last changed one of the bindings.
    pub fn remembers(&self, request: &RequestId) -> bool {
        self.bindings.iter().any(|binding| binding.changed_by.key == request.key)
    }

    /// Adds the bindings of the same user under another key, except for phones that have a binding here.
    pub fn adopt(&mut self, others: &Bindings) {
        for other in others.iter() {
            let is_same = |known: &Binding| match other.instance.is_empty() {
                true => are_equivalent(&known.contact, &other.contact),
                false => (&known.instance, known.reg_id) == (&other.instance, other.reg_id),
            };
            if !self.bindings.iter().any(is_same) {
                self.bindings.push(other.clone());
            }
        }
    }

    /// Applies a finding to the first binding that matches. Returns that binding if it was removed.
    pub fn amend(&mut self, matches: impl Fn(&Binding) -> bool, finding: BindingFinding) -> Option<Binding> {
        let at = self.bindings.iter().position(matches)?;
        if finding == BindingFinding::Unlisted {
            return Some(self.bindings.remove(at));
        }
        self.bindings[at].is_flow_dead = finding == BindingFinding::FlowDead;
        None
    }

    /// Removes expired bindings.
    pub fn expire(&mut self, now: Timestamp) {
        self.bindings.retain(|binding| now < binding.expires_at);
    }

    pub fn iter(&self) -> impl Iterator<Item = &Binding> {
        self.bindings.iter()
    }

    pub fn len(&self) -> usize {
        self.bindings.len()
    }

    pub fn is_empty(&self) -> bool {
        self.bindings.is_empty()
    }
}

impl Binding {
    /// Returns the vouch of the PBX for the flow of this binding, if the vouch is valid.
    pub fn vouch(&self) -> Option<PbxVouch> {
        self.report.as_ref()?.vouch.filter(|vouch| vouch.flaw.is_none())
    }

    /// Returns whether a REGISTER with these values comes from the phone of this binding. Two values of `reg-id` are two flows that a phone
    /// keeps at the same time (RFC 5626 section 4.2.1), but pjsip leaves the parameter out when it registers again.
    pub fn is_of_phone(&self, call_id: &str, instance: &str, reg_id: u32) -> bool {
        let has_same_instance = !instance.is_empty() && self.instance == instance;
        let is_further_flow = self.reg_id != reg_id && self.reg_id != 0 && reg_id != 0;
        (self.call_id == call_id || has_same_instance) && !is_further_flow
    }

    /// Returns whether the binding is that of a web phone (RFC 7118 section 5). Its contact is valid only for its connection, and
    /// each reload of the page leaves a stale binding.
    fn is_of_browser(&self) -> bool {
        let contact = self.contact.to_ascii_lowercase();
        contact.contains(";transport=ws") || contact.contains(".invalid")
    }

    fn is_of(&self, contact: &ContactRequest, register: &Register) -> bool {
        if !contact.instance.is_empty() && contact.instance == self.instance {
            // RFC 5626 section 6: instance and reg-id identify a flow, regardless of its address.
            return contact.reg_id == self.reg_id;
        }
        let is_level_2 = register.id.has_branch();
        contact.contact == self.contact || is_level_2 && are_equivalent(&contact.contact, &self.contact)
    }

    fn is_newer_than(&self, register: &Register) -> bool {
        self.call_id == register.call_id
            && self.cseq >= register.cseq
            && self.changed_by.key != register.id.key
    }
}

fn replace(
    bindings: &mut Vec<Binding>,
    contact: &ContactRequest,
    register: &Register,
    now: Timestamp,
) -> Result<(), RegisterRefused> {
    if bindings.iter().any(|binding| binding.is_of(contact, register) && binding.is_newer_than(register)) {
        return Err(RegisterRefused::OutOfOrder);
    }
    // A phone that moved may name its new address first, and then remove the old one of the same instance.
    let is_new = |binding: &Binding| {
        register.id.has_branch()
            && contact.lifetime == Lifetime::ZERO
            && binding.changed_by.key == register.id.key
            && !are_equivalent(&contact.contact, &binding.contact)
    };
    bindings.retain(|binding| !binding.is_of(contact, register) || is_new(binding));
    if contact.lifetime > Lifetime::ZERO {
        // Most users have one phone, and a `Vec` would take the memory for four.
        bindings.reserve_exact(1);
        bindings.push(Binding {
            contact: contact.contact.clone(),
            instance: contact.instance.clone(),
            reg_id: contact.reg_id,
            q: contact.q,
            route: contact.route.clone(),
            expires_at: now + contact.lifetime,
            call_id: register.call_id.clone(),
            cseq: register.cseq,
            changed_by: register.id,
            report: contact.report.clone(),
            is_flow_dead: false,
        });
    }
    Ok(())
}

/// Restores the bindings of a snapshot.
impl FromIterator<Binding> for Bindings {
    fn from_iter<I: IntoIterator<Item = Binding>>(bindings: I) -> Bindings {
        Bindings { bindings: bindings.into_iter().collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repeat::IdempotencyKey;

    fn contact(uri: &str, seconds: u32) -> ContactRequest {
        ContactRequest {
            contact: uri.into(),
            instance: String::new(),
            reg_id: 0,
            q: 1000,
            route: "".into(),
            lifetime: Lifetime(seconds),
            report: None,
        }
    }

    fn register(cseq: u32, contacts: Vec<ContactRequest>) -> Register {
        let request = RegisterRequest::Contacts(contacts);
        let id = RequestId::of_key(IdempotencyKey([cseq as u8; 16]));
        Register { call_id: "call".into(), cseq, id, request }
    }

    /// A request as from level 2 on: with the branch of its phone, applied at `now`.
    fn register_at(cseq: u32, contacts: Vec<ContactRequest>, now: u64) -> Register {
        let register = register(cseq, contacts);
        Register { id: RequestId::new(register.id.key, 2).applied(Timestamp(now)), ..register }
    }

    fn uris(bindings: &Bindings) -> Vec<&str> {
        bindings.iter().map(|binding| binding.contact.as_str()).collect()
    }

    #[test]
    fn an_address_of_record_holds_several_bindings_and_loses_the_one_that_asks_for_zero_seconds() {
        let mut bindings = Bindings::default();
        let both = vec![contact("sip:a@one", 60), contact("sip:a@two", 60)];
        bindings.apply(register(1, both), Timestamp(0)).unwrap();

        bindings.apply(register(2, vec![contact("sip:a@one", 0)]), Timestamp(0)).unwrap();

        assert_eq!(uris(&bindings), ["sip:a@two"]);
    }

    #[test]
    fn a_register_that_overtook_a_newer_one_is_refused() {
        let mut bindings = Bindings::default();
        bindings
            .apply(register(2, vec![contact("sip:a@one", 0), contact("sip:a@two", 60)]), Timestamp(0))
            .unwrap();

        let late = bindings.apply(register(1, vec![contact("sip:a@two", 0)]), Timestamp(0));

        assert_eq!(late, Err(RegisterRefused::OutOfOrder));
        assert_eq!(uris(&bindings), ["sip:a@two"]);
    }

    #[test]
    fn a_phone_that_moved_replaces_its_own_binding_by_instance() {
        let mut bindings = Bindings::default();
        let at = |uri: &str| ContactRequest { instance: "<urn:uuid:1>".into(), ..contact(uri, 60) };
        bindings.apply(register(1, vec![at("sip:a@old")]), Timestamp(0)).unwrap();

        bindings.apply(register(2, vec![at("sip:a@new")]), Timestamp(0)).unwrap();

        assert_eq!(uris(&bindings), ["sip:a@new"]);
    }

    #[test]
    fn a_phone_that_moved_may_remove_its_old_address_after_the_new_one() {
        let at =
            |uri: &str, seconds| ContactRequest { instance: "<urn:uuid:1>".into(), ..contact(uri, seconds) };
        for moves in [[at("sip:a@new", 60), at("sip:a@old", 0)], [at("sip:a@old", 0), at("sip:a@new", 60)]] {
            let mut bindings = Bindings::default();
            bindings.apply(register_at(1, vec![at("sip:a@old", 60)], 0), Timestamp(0)).unwrap();

            bindings.apply(register_at(2, moves.into(), 1), Timestamp(1)).unwrap();

            assert_eq!(uris(&bindings), ["sip:a@new"]);
        }
    }

    #[test]
    fn a_phone_may_write_its_address_in_another_spelling_when_it_logs_out() {
        let (first_uri, other) = ("sip:%61lice@Host.test;transport=TCP", "sip:alice@host.test;transport=tcp");
        let (mut first, mut second) = (Bindings::default(), Bindings::default());
        first.apply(register(1, vec![contact(first_uri, 60)]), Timestamp(0)).unwrap();
        second.apply(register_at(1, vec![contact(first_uri, 60)], 0), Timestamp(0)).unwrap();

        first.apply(register(2, vec![contact(other, 0)]), Timestamp(1)).unwrap();
        second.apply(register_at(2, vec![contact(other, 0)], 1), Timestamp(1)).unwrap();

        assert_eq!((first.len(), second.len()), (1, 0), "before level 2, and from then on");
    }

    #[test]
    fn a_refused_register_changes_nothing() {
        let mut bindings = Bindings::default();
        let many = (0..=Bindings::MAX).map(|n| contact(&format!("sip:a@{n}"), 60)).collect();

        let refused = bindings.apply(register(1, many), Timestamp(0));

        assert_eq!(refused, Err(RegisterRefused::TooMany));
        assert!(bindings.is_empty());
    }

    #[test]
    fn a_register_that_does_not_raise_the_cseq_of_its_call_is_refused_for_other_contacts_too() {
        let mut bindings = Bindings::default();
        bindings.apply(register_at(2, vec![contact("sip:a@one", 60)], 0), Timestamp(0)).unwrap();

        let mut same = register_at(2, vec![contact("sip:a@two", 60)], 1);
        same.id.key = IdempotencyKey([9; 16]);
        let refused = bindings.apply(same.clone(), Timestamp(1));
        let expired = bindings.apply(same, Timestamp(60_000));

        assert_eq!(refused, Err(RegisterRefused::OutOfOrder));
        assert!(expired.is_ok(), "what has expired holds no CSeq");
    }

    #[test]
    fn a_phone_too_many_takes_the_place_of_the_one_that_was_refreshed_longest_ago() {
        let mut bindings = Bindings::default();
        for number in 0..Bindings::MAX as u64 {
            let now = number * 1_000;
            let at = register_at(number as u32, vec![contact(&format!("sip:a@{number}"), 600)], now);
            bindings.apply(at, Timestamp(now)).unwrap();
        }
        let (again, new) = (vec![contact("sip:a@0", 600)], vec![contact("sip:a@new", 600)]);
        bindings.apply(register_at(100, again, 100_000), Timestamp(100_000)).unwrap();

        let gone = bindings.apply(register_at(101, new, 101_000), Timestamp(101_000)).unwrap();

        let contacts = uris(&bindings);
        assert!(
            contacts.contains(&"sip:a@0")
                && contacts.contains(&"sip:a@new")
                && !contacts.contains(&"sip:a@1")
        );
        assert_eq!((contacts.len(), gone.gave_way), (Bindings::MAX, true));
        assert_eq!(gone.forgotten[0].key, IdempotencyKey([1; 16]));
    }

    #[test]
    fn stale_bindings_of_a_web_phone_are_removed_before_those_of_a_desk_phone() {
        let mut bindings = Bindings::default();
        let desk = register_at(1, vec![contact("sip:a@desk", 3600)], 0);
        bindings.apply(desk, Timestamp(0)).unwrap();

        for number in 1..=Bindings::MAX as u64 {
            let reload = vec![contact(&format!("sip:x{number}@y.invalid;transport=ws"), 3600)];
            let reload = register_at(number as u32 + 1, reload, number * 1_000);
            bindings.apply(reload, Timestamp(number * 1_000)).unwrap();
        }

        let contacts = uris(&bindings);
        assert!(contacts.contains(&"sip:a@desk") && !contacts[1].contains("x1@"), "{contacts:?}");
    }

    #[test]
    fn a_web_phone_takes_a_place_among_desk_phones() {
        let mut bindings = Bindings::default();
        for number in 0..Bindings::MAX as u64 {
            let desk = vec![contact(&format!("sip:a@{number}"), 3600)];
            bindings.apply(register_at(number as u32, desk, number), Timestamp(number)).unwrap();
        }

        let browser = vec![contact("sip:x@y.invalid;transport=ws", 3600)];
        bindings.apply(register_at(100, browser, 1_000), Timestamp(1_000)).unwrap();

        assert!(uris(&bindings).contains(&"sip:x@y.invalid;transport=ws"));
    }
}
