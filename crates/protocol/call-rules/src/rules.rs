//! Decides about a call.

use jiff::civil::DateTime;
use presence::status::Status;
use presence::time::Timestamp;

use crate::bad_rules::{self, BadRules};
use crate::document::{Condition, Document, Forward};
use crate::party::{Callers, Identity};
use crate::target::ForwardTarget;
use crate::{json, typed};

/// The name of the only status that refuses calls.
const DO_NOT_DISTURB: &str = "Do not disturb";
/// Characters of the longest reason for a refusal.
const REASON: usize = 100;
/// How often `next_change_of` skips a time at which hours begin or end but nothing changes, because others hold too.
const SKIPPED: usize = 32;

/// The settings of one user. Without any, every call rings unless the status is "do not disturb".
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallRules {
    pub(crate) document: Document,
}

/// A call or a message to the user.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The URI or the number that a trusted peer asserted. Empty if there is none: such a caller is on no list.
    pub caller: &'a str,
    /// The other addresses of the caller.
    pub aliases: &'a [String],
    /// The addresses that have forwarded the call. It is not forwarded back to them, nor to the caller.
    pub visited: &'a [String],
    /// The `status_for_calls` of the composed presence.
    pub status: Status,
    pub now: Timestamp,
}

/// The hours in which do not disturb applies in every status, at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuietHours {
    pub is_quiet: bool,
    /// `is_quiet` stays the same at least until then; `None`: for ever.
    pub until: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    Ring {
        if_busy: Option<ForwardTarget>,
        /// With the seconds after which the call is forwarded.
        if_unanswered: Option<(ForwardTarget, u32)>,
    },
    Forward(ForwardTarget),
    Refuse {
        /// The comment of the person or the name of the status, fit for a reason phrase.
        reason: String,
    },
}

impl CallRules {
    /// The maximum size of a document, as a user sends it and in its full form.
    pub const MAX_BYTES: usize = bad_rules::MAX_BYTES;
    /// Stored rules have room for a longer address in every forward and every caller, which a renumbering may write.
    const MAX_STORED_BYTES: usize = 8 * CallRules::MAX_BYTES;
    pub const MAX_FORWARDS: usize = 64;
    /// Numbers, patterns and addresses in both lists.
    pub const MAX_CALLERS: usize = 256;
    /// Ranges of times, each counted for each of its ranges of dates.
    pub const MAX_HOURS: usize = 256;

    /// Parses a stored document. For a new one use [`Self::parse_for`].
    pub fn parse(document: &[u8]) -> Result<CallRules, BadRules> {
        CallRules::read_by(read, document, CallRules::MAX_STORED_BYTES)
    }

    /// Parses the settings as a user wrote them, and refuses targets that lead back to the user. `own_addresses` are URIs,
    /// `user@domain` or numbers. A stored document is not refused for them, because the user may get more addresses later.
    pub fn parse_for(document: &[u8], own_addresses: &[impl AsRef<str>]) -> Result<CallRules, BadRules> {
        let rules = CallRules::read_by(typed::read, document, CallRules::MAX_BYTES)?;
        let own: Vec<_> = own_addresses.iter().map(|address| Identity::parse(address.as_ref())).collect();
        let own_target = rules.document.forwards().map(|forward| &forward.to).find(|to| to.is_one_of(&own));
        match own_target.map(ForwardTarget::to_string) {
            Some(target) => Err(BadRules::OwnAddress(target)),
            None => Ok(rules),
        }
    }

    /// Returns the document to store. All values are in their full forms.
    pub fn to_json(&self) -> String {
        serde_json::to_string(&self.document).expect("the document has only text as keys")
    }

    /// Decides in this order: do not disturb, callers that ring through, forwards. A message is decided by the rules
    /// [without forwards](Self::without_forwards), and `Ring` then means delivery.
    ///
    /// `comment`: what the person wrote about the status.
    pub fn decide(&self, call: &Call<'_>, comment: Option<&str>) -> Decision {
        let Document { do_not_disturb, ring_through, forward, .. } = &self.document;
        let at = self.local(call.now);
        let addresses = call.aliases.iter().map(String::as_str).chain([call.caller]);
        let addresses: Vec<_> = addresses.map(Identity::parse).collect();
        let is_on = |list: &[Callers]| {
            list.iter().any(|callers| addresses.iter().any(|caller| callers.include(caller)))
        };
        let ring = Decision::Ring { if_busy: None, if_unanswered: None };

        let may_disturb = is_on(&do_not_disturb.ring_through);
        let rings_through = is_on(ring_through);
        let mut avoided = addresses;
        avoided.extend(call.visited.iter().map(|address| Identity::parse(address)));
        let first = |forwards| first(forwards, at, &avoided);

        let is_status = call.status == Status::DoNotDisturb;
        if (is_status || do_not_disturb.in_every_status) && do_not_disturb.condition().holds(at) {
            return match first(self.document.redirections()) {
                _ if may_disturb => ring,
                Some(forward) if do_not_disturb.redirects == Some(true) => {
                    Decision::Forward(forward.to.clone())
                }
                // The comment belongs to the status.
                _ => Decision::Refuse { reason: reason(comment.filter(|_| is_status)) },
            };
        }
        if rings_through {
            return ring;
        }
        let forwarding = forward.of(call.status);
        if let Some(target) = first(&forwarding.always).map(|forward| forward.to.clone()) {
            return Decision::Forward(target);
        }
        let if_unanswered = first(&forwarding.no_answer).map(|one| (one.to.clone(), one.delay()));
        Decision::Ring { if_busy: first(&forwarding.busy).map(|forward| forward.to.clone()), if_unanswered }
    }

    /// Returns the rules to store for a user's write: the forwards of do not disturb redirect, unless the write declines that.
    /// Levels below 4 stored such forwards without that effect, and their targets may be long forgotten.
    pub fn saved(mut self) -> CallRules {
        let has_target = !self.document.redirections().is_empty();
        let redirects = &mut self.document.do_not_disturb.redirects;
        *redirects = has_target.then_some(redirects.unwrap_or(true));
        self
    }

    /// Returns whether a user who is in a call counts as busy, so that the forward for a busy phone applies at once.
    pub fn is_busy_in_call(&self) -> bool {
        self.document.busy_in_call
    }

    /// Returns `None` if do not disturb depends on the status.
    pub fn quiet_hours(&self, now: Timestamp) -> Option<QuietHours> {
        let condition = self.document.do_not_disturb.condition();
        self.document.do_not_disturb.in_every_status.then(|| QuietHours {
            is_quiet: condition.holds(self.local(now)),
            until: self.next_change_of(&[condition], now),
        })
    }

    fn read_by(
        read: fn(&[u8]) -> Result<Document, BadRules>,
        document: &[u8],
        max_bytes: usize,
    ) -> Result<CallRules, BadRules> {
        if document.len() > max_bytes {
            return Err(BadRules::TooLarge(document.len()));
        }
        CallRules { document: read(document)? }.checked(max_bytes)
    }

    pub(crate) fn checked(self, max_bytes: usize) -> Result<CallRules, BadRules> {
        self.check()?;
        // The stored form has more characters than some short forms.
        match self.to_json().len() {
            length if length <= max_bytes => Ok(self),
            length => Err(BadRules::TooLarge(length)),
        }
    }

    /// Returns the first time after `now` when the hours of a condition begin or end.
    fn next_change_of(&self, conditions: &[Condition<'_>], now: Timestamp) -> Option<Timestamp> {
        let zone = self.document.time_zone.as_ref()?;
        let state = |at| conditions.iter().map(|one| one.holds(zone.local(at))).collect::<Vec<_>>();
        let boundary = |after| conditions.iter().filter_map(|one| one.next_boundary(after)).min();
        let mut at = now.date();
        let before = state(at);
        for _ in 0..SKIPPED {
            at = zone.next_boundary(at, boundary)?;
            if state(at) != before {
                break;
            }
        }
        u64::try_from(at.as_millisecond()).ok().map(Timestamp)
    }

    pub(crate) fn check(&self) -> Result<(), BadRules> {
        let document = &self.document;
        let hours = || document.conditions().flat_map(|one| one.hours.iter().chain(one.except));
        for (what, count, limit) in [
            ("forwards", document.forwards().count(), CallRules::MAX_FORWARDS),
            ("callers that ring through", document.callers().count(), CallRules::MAX_CALLERS),
            ("hours", hours().map(|one| one.count()).sum(), CallRules::MAX_HOURS),
        ] {
            if count > limit {
                return Err(BadRules::TooMany { what, count, limit });
            }
        }
        if document.time_zone.is_none() && hours().next().is_some() {
            return Err(BadRules::NoTimeZone);
        }
        match document.misplaced_delay() {
            Some(forward) => Err(BadRules::Delay(forward.to.to_string())),
            None => Ok(()),
        }
    }

    pub(crate) fn local(&self, now: Timestamp) -> DateTime {
        // Without a time zone there are no hours.
        self.document.time_zone.as_ref().map_or(DateTime::ZERO, |zone| zone.local(now.date()))
    }
}

/// Returns the first forward whose hours hold and whose target is not to be avoided.
fn first<'a>(forwards: &'a [Forward], at: DateTime, avoided: &[Identity]) -> Option<&'a Forward> {
    forwards.iter().find(|forward| forward.condition().holds(at) && !forward.to.is_one_of(avoided))
}

fn read(document: &[u8]) -> Result<Document, BadRules> {
    let mut deserializer = serde_json::Deserializer::from_slice(document);
    let read = json::object(&mut deserializer).and_then(|document| deserializer.end().map(|()| document));
    Ok(read?)
}

/// Makes a reason phrase (RFC 3261 section 25.1), which has one line and no quotation marks or brackets but the round ones.
fn reason(comment: Option<&str>) -> String {
    let legal = |character: char| match character {
        '"' | '`' => Some('\''),
        '<' | '[' | '{' => Some('('),
        '>' | ']' | '}' => Some(')'),
        '\\' | '|' => Some('/'),
        '#' | '%' | '^' => None,
        character if character.is_control() => Some(' '),
        character => Some(character),
    };
    let text: String = comment.unwrap_or_default().chars().filter_map(legal).collect();
    let words: Vec<_> = text.split_whitespace().collect();
    let reason: String = words.join(" ").chars().take(REASON).collect();
    if reason.is_empty() { DO_NOT_DISTURB.to_owned() } else { reason }
}

#[cfg(test)]
mod tests;
