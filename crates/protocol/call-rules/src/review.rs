//! Finds what valid rules have that their author probably does not mean.

use address::PresentityKey;
use notation::Hours;
use presence::status::Status;
use presence::time::Timestamp;
use reasons::Reason;

use crate::CallRules;
use crate::document::{Condition, Forward};
use crate::party::Callers;

/// The begins and ends of hours at which a condition is tried: those of daily hours for more than a year.
const MAX_BOUNDARIES: usize = 2_000;

/// Zones that people write for the time of a city that changes its clocks.
const WITHOUT_SUMMER_TIME: [(&str, &str); 3] =
    [("EST", "America/New_York"), ("MST", "America/Denver"), ("GMT", "Europe/London")];

impl CallRules {
    /// Returns the addresses and domains among the callers, and the SIP addresses among the targets.
    pub fn addresses(&self) -> impl Iterator<Item = PresentityKey> {
        let callers = self.document.callers().filter_map(|callers| match callers {
            Callers::Address(address) => Some(address.clone()),
            Callers::Domain(domain) => Some(PresentityKey::of_domain(domain)),
            Callers::Number(_) | Callers::Pattern(_) => None,
        });
        let targets = self.document.forwards().map(|forward| forward.to.as_str());
        callers.chain(
            targets.filter(|text| text.starts_with("sip:")).filter_map(|uri| PresentityKey::read(uri).ok()),
        )
    }

    /// Returns the targets of all forwards, each once.
    pub fn targets(&self) -> std::collections::BTreeSet<String> {
        self.document.forwards().map(|forward| forward.to.to_string()).collect()
    }

    /// Describes the parts that never apply from now on: the first one of each kind.
    pub fn idle_parts(&self, now: Timestamp) -> Vec<Reason> {
        let mut parts = self.idle_statuses();
        parts.extend(
            [
                self.idle_redirection(),
                self.shadowed(),
                self.fixed_zone(),
                self.country_code(),
                self.idle_hours(now),
            ]
            .into_iter()
            .flatten(),
        );
        parts
    }

    /// Describes a forward of do not disturb that does not replace the refusal.
    pub fn idle_redirection(&self) -> Option<Reason> {
        let Forward { to, .. } = self.document.redirections().first()?;
        let do_not_disturb = &self.document.do_not_disturb;
        let remedy = match do_not_disturb.redirects {
            None => "save the forwards again; during an upgrade, after `vedette ctl upgrade finish`".into(),
            Some(false) if is_always(do_not_disturb.condition()) => reasons::save_quiet(),
            Some(_) => return None,
        };
        Some(reasons::quiet_idle(&to).and(remedy))
    }

    /// Describes a forward without an answer that has the default delay, which is longer than FreePBX lets a phone ring. A stated delay
    /// may fit another ring time, so it gets no warning.
    pub fn late_forward(&self) -> Option<Reason> {
        let mut unanswered = self.document.forward.all().flat_map(|forwarding| &forwarding.no_answer);
        let Forward { to, .. } = unanswered.find(|forward| forward.after.is_none())?;
        Some(reasons::voicemail_first(&to))
    }

    fn idle_statuses(&self) -> Vec<Reason> {
        let (do_not_disturb, forward) = (&self.document.do_not_disturb, &self.document.forward);
        let always_refuses = is_always(do_not_disturb.condition());
        let hides_default = forward.by_status.get(&Status::Available).is_some_and(|available| {
            available.always.is_empty()
                && forward.default.always.iter().any(|one| !is_always(one.condition()))
        });
        let waits_for_phone = forward
            .by_status
            .get(&Status::DoNotDisturb)
            .is_some_and(|forwarding| !forwarding.busy.is_empty() || !forwarding.no_answer.is_empty());
        let parts = [
            (
                always_refuses && waits_for_phone,
                "no phone rings in the status dnd, so of its forwards only `always` applies".into(),
            ),
            (
                always_refuses && do_not_disturb.in_every_status,
                "`in_every_status` without `hours` refuses calls at all times; add hours, or remove it".into(),
            ),
            (
                forward.by_status.contains_key(&Status::OnThePhone),
                r#"the status "busy" counts only if the user chooses it; for a busy phone write "default": {"busy": ...}"#.into(),
            ),
            (
                hides_default,
                reasons::office_idle(),
            ),
        ];
        parts.into_iter().filter(|(is_idle, _)| *is_idle).map(|(_, reason)| reason).collect()
    }

    fn shadowed(&self) -> Option<Reason> {
        let mut lists = self.document.forward.all().flat_map(|one| [&one.always, &one.busy, &one.no_answer]);
        let Forward { to, .. } = lists
            .find_map(|list| list.iter().skip_while(|forward| !is_always(forward.condition())).nth(1))?;
        Some(reasons::shadowed(&to))
    }

    fn fixed_zone(&self) -> Option<Reason> {
        let zone = self.document.time_zone.as_ref()?.to_string();
        if zone.starts_with("Etc/GMT") && zone.contains(['+', '-']) {
            return Some(reasons::reverse_zone(&zone));
        }
        let (_, city) = WITHOUT_SUMMER_TIME.iter().find(|(name, _)| *name == zone)?;
        Some(reasons::summer_time(&zone, &city))
    }

    fn country_code(&self) -> Option<Reason> {
        let is_country_code = |callers: &&Callers| matches!(callers, Callers::Number(number) if number.starts_with('+') && number.len() <= "+420".len());
        let code = self.document.callers().find(is_country_code)?;
        Some(reasons::country_code(&code, &code))
    }

    fn idle_hours(&self, now: Timestamp) -> Option<Reason> {
        let (document, at) = (&self.document, self.local(now));
        let mut hours = document.conditions().flat_map(|condition| [condition.hours, condition.except]);
        if let Some((days, times)) = hours.find_map(times_without_days) {
            return Some(reasons::every_day(&times, &days));
        }
        let is_over = |condition: &Condition<'_>| {
            let boundaries = std::iter::successors(Some(at), |at| condition.next_boundary(*at));
            !boundaries.take(MAX_BOUNDARIES).any(|at| condition.holds(at))
        };
        let over = document.conditions().find(is_over)?;
        let hours: Vec<_> = over.hours.iter().map(ToString::to_string).collect();
        Some(reasons::hours_over(&hours.join("; ")))
    }
}

fn is_always(condition: Condition<'_>) -> bool {
    condition.hours.is_empty() && condition.except.is_empty()
}

/// Finds times alone after times with days, as in `Mon-Fri 08:00-12:00; 13:00-20:00`.
fn times_without_days(hours: &[Hours]) -> Option<(String, String)> {
    let has_times_only = |text: &str| text.find(':') == Some("08".len());
    let mut pairs = hours.windows(2).map(|pair| (pair[0].to_string(), pair[1].to_string()));
    pairs.find(|(first, second)| first.contains(':') && !has_times_only(first) && has_times_only(second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_delay_is_reported_as_too_late_for_freepbx() {
        let late = |forward: &str| {
            let document = format!(r#"{{"forward": {{"default": {forward}}}}}"#);
            CallRules::parse_for(document.as_bytes(), &["a@x"]).unwrap().late_forward()
        };

        assert!(late(r#"{"no_answer": "201"}"#).unwrap().to_string().contains("to 201 waits 20 seconds"));
        assert!(late(r#"{"no_answer": {"to": "201", "after": 25}}"#).is_none());
        assert!(late(r#"{"busy": "201"}"#).is_none());
    }

    #[test]
    fn a_forward_that_never_applies_is_named() {
        let idle = |forward: &str| {
            let document = format!(r#"{{"time_zone": "UTC", "forward": {forward}}}"#);
            CallRules::parse_for(document.as_bytes(), &["a@x"])
                .unwrap()
                .idle_parts(Timestamp(1_800_000_000_000))
                .into_iter()
                .collect::<Reason>()
                .to_string()
        };

        for (forward, reason) in [
            (r#"{"dnd": {"always": "300"}}"#, "refuses calls"),
            (r#"{"dnd": {"busy": "300"}}"#, "no phone rings"),
            (r#"{"busy": {"always": "300"}}"#, "a busy phone"),
            (r#"{"default": {"busy": ["1", {"to": "2", "hours": "Mon"}]}}"#, "to 2 follows"),
            (r#"{"default": {"busy": {"to": "2", "hours": "2020-12-24"}}}"#, "are over"),
            (r#"{"default": {"busy": {"to": "2", "hours": "Mon", "except": "Mon"}}}"#, "`except`"),
            (r#"{"default": {"busy": {"to": "2", "hours": "Mon 9-17", "except": "Mon"}}}"#, "`except`"),
            (r#"{"default": {"busy": ["200", "201"]}}"#, "to 201 follows"),
            (r#"{"default": {"busy": {"to": "2", "hours": "Mon 8-12; 13-20"}}}"#, "on every day"),
            (r#"{}, "do_not_disturb": {"in_every_status": true}"#, "at all times"),
            (r#"{}, "ring_through": "100, +43""#, "write +43* for"),
            (r#"{"busy": {"always": "300"}}, "ring_through": "+43""#, "write +43* for"),
            (
                r#"{"available": {"busy": "1"}, "default": {"always": {"to": "2", "hours": "Sun"}}}"#,
                "of its own",
            ),
        ] {
            assert!(idle(forward).contains(reason), "{forward}");
        }
        let eastern = CallRules::parse_for(br#"{"time_zone": "est"}"#, &["a@x"]).unwrap();
        assert!(eastern.idle_parts(Timestamp(1))[0].to_string().contains("America/New_York"));
        for hours in ["Mon", "Sat 9-17", "2030-12-24"] {
            assert_eq!(
                idle(&format!(r#"{{"default": {{"busy": [{{"to": "2", "hours": "{hours}"}}, "1"]}}}}"#)),
                ""
            );
        }
    }
}
