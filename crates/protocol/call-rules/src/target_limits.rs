//! The targets to which a tenant does not let its users forward calls, such as numbers abroad.

use std::collections::BTreeSet;

use notation::BadInput;
use reasons::Reason;

use crate::json::Line;
use crate::party::{Callers, Identity};
use crate::{BadRules, CallRules, ForwardTarget};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct TargetLimits {
    forbidden: Vec<Callers>,
    /// Exceptions.
    allowed: Vec<Callers>,
    /// The domain of the user who forwards. An exception for numbers holds only there.
    domain: String,
}

impl TargetLimits {
    /// Reads numbers, patterns, addresses and domains as a person wrote them. Returns the forms to store.
    pub fn read(typed: &[String]) -> Result<Vec<String>, BadInput> {
        let mut entries = typed.iter().flat_map(|text| text.split([',', ';', '\n'])).map(str::trim);
        if let Some(entry) = entries.find(|entry| may_be_several(entry)) {
            return Err(BadInput::new(
                entry,
                "may be one number or several",
                "write commas between numbers, and no spaces in a number",
            ));
        }
        let lines = typed.iter().map(|text| Callers::read(text)).collect::<Result<Vec<_>, _>>()?;
        // As a caller `*72*` is one number. As a target it begins a feature code, whose argument follows.
        let stored = |targets: &Callers| match targets {
            Callers::Number(code) if code.len() > 2 && code.starts_with(['*', '#']) => {
                code.strip_suffix('*').map_or(targets.to_string(), |prefix| format!("_{prefix}!"))
            }
            _ => targets.to_string(),
        };
        Ok(lines.iter().flatten().map(stored).collect())
    }

    pub fn restored(domain: &str, forbidden: &[String], allowed: &[String]) -> TargetLimits {
        let restored =
            |texts: &[String]| texts.iter().filter_map(|text| Callers::restored(text).ok()).collect();
        TargetLimits { forbidden: restored(forbidden), allowed: restored(allowed), domain: domain.to_owned() }
    }

    pub fn forbid(&self, target: &ForwardTarget) -> bool {
        let mut target = Identity::parse(target.as_str());
        // A gateway ignores what follows the number, such as `;phone-context=`.
        target.number =
            target.number.split(';').next().and_then(notation::normalise_number).unwrap_or(target.number);
        // A phone sends `112#` as 112: the key ends the dialling.
        if target.number.starts_with(|first: char| first == '+' || first.is_ascii_digit()) {
            target.number.truncate(target.number.trim_end_matches('#').len());
        }
        let is_local = target.address.as_ref().is_none_or(|address| address.domain() == self.domain);
        let matches = |entry: &&Callers| entry.include(&target);
        let holds =
            |exception: &&Callers| is_local || matches!(exception, Callers::Address(_) | Callers::Domain(_));
        let exceptions = self.allowed.iter().filter(matches).filter(holds);
        self.forbidden.iter().filter(matches).map(narrowness).max() > exceptions.map(narrowness).max()
    }
}

/// Orders the entries that match one target: an address, a domain, then numbers by their fixed beginning.
fn narrowness(entry: &Callers) -> (u8, usize, usize) {
    match entry {
        Callers::Address(_) => (2, 0, 0),
        Callers::Domain(_) => (1, 0, 0),
        Callers::Number(number) => (0, number.len(), usize::MAX),
        Callers::Pattern(pattern) => {
            let places = pattern.as_str().trim_start_matches('_');
            (0, places.bytes().take_while(|place| b"0123456789+*#".contains(place)).count(), places.len())
        }
    }
}

/// Recognises `0900 0190*`. Read as one number it would forbid neither.
fn may_be_several(entry: &str) -> bool {
    let is_number = |word: &str| word.trim_end_matches('*').bytes().all(|byte| byte.is_ascii_digit());
    entry.contains(' ') && entry.split_whitespace().all(is_number)
}

impl CallRules {
    /// Refuses rules with a forbidden target.
    pub fn check_targets(&self, limits: &TargetLimits) -> Result<(), BadRules> {
        self.check_new_targets(limits, &CallRules::default())
    }

    /// The same, except for the targets of `stored`. Those have no effect, and must not prevent other changes.
    pub fn check_new_targets(&self, limits: &TargetLimits, stored: &CallRules) -> Result<(), BadRules> {
        let known = stored.targets();
        match self
            .document
            .forwards()
            .find(|forward| limits.forbid(&forward.to) && !known.contains(&forward.to.to_string()))
        {
            Some(forward) => Err(BadRules::Forbidden(forward.to.to_string())),
            None => Ok(()),
        }
    }

    /// Describes the forwards that were stored before their targets were forbidden.
    pub fn forbidden_part(&self, limits: &TargetLimits) -> Option<Reason> {
        let forbidden = self.document.forwards().filter(|forward| limits.forbid(&forward.to));
        let targets =
            Vec::from_iter(BTreeSet::from_iter(forbidden.map(|forward| forward.to.as_str()))).join(", ");
        (!targets.is_empty()).then(|| reasons::forbidden_idle(&targets))
    }

    pub fn without_forwards(mut self) -> CallRules {
        self.document.forward = Default::default();
        self
    }

    /// Removes the forwards that were stored before their targets were forbidden.
    pub fn within(self, limits: &TargetLimits) -> CallRules {
        self.without_targets(|target| limits.forbid(target))
    }

    /// Removes the forwards to an address and to its number.
    pub fn without_forwards_to(self, address: &str) -> CallRules {
        let user = [Identity::parse(address)];
        self.without_targets(|target| target.is_one_of(&user))
    }

    fn without_targets(mut self, is_removed: impl Fn(&ForwardTarget) -> bool) -> CallRules {
        let forwards = &mut self.document.forward;
        for forwarding in forwards.by_status.values_mut().chain([&mut forwards.default]) {
            for list in [&mut forwarding.always, &mut forwarding.busy, &mut forwarding.no_answer] {
                list.retain(|forward| !is_removed(&forward.to));
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forward_that_was_forbidden_later_prevents_no_other_change() {
        let rules =
            CallRules::parse(br#"{"forward": {"default": {"always": [{"to": "0043664123456"}]}}}"#).unwrap();
        let limits =
            TargetLimits::restored("lab.test", &TargetLimits::read(&["00*".to_owned()]).unwrap(), &[]);

        assert!(rules.check_targets(&limits).is_err());
        assert!(rules.check_new_targets(&limits, &rules).is_ok());
    }

    #[test]
    fn a_star_at_the_end_of_a_feature_code_stands_for_further_digits() {
        let stored = TargetLimits::read(&["*72*, #31#*, *21*0*, *97".to_owned()]).unwrap();
        let is_forbidden = |target| {
            TargetLimits::restored("lab.test", &stored, &[]).forbid(&ForwardTarget::read(target).unwrap())
        };

        assert_eq!(["*720043", "#31#0043", "*21*0043#", "*97"].map(is_forbidden), [true; 4]);
        assert_eq!(["*73", "720043", "*971"].map(is_forbidden), [false; 3]);
    }

    #[test]
    fn numbers_with_only_spaces_between_them_are_refused() {
        let is_read = |text: &str| TargetLimits::read(&[text.to_owned()]).is_ok();

        assert_eq!(["0900 0190*", "00*, 110 112 911"].map(is_read), [false; 2]);
        assert_eq!(["0900*, 0190*", "+49 900*"].map(is_read), [true; 2]);
    }

    #[test]
    fn the_narrower_entry_decides_and_an_exception_for_numbers_holds_only_in_the_own_domain() {
        for (forbidden, allowed, refused, accepted) in [
            ("+*, +49900*", "+49*", "+49900123", "+4930123"),
            ("*, 112", "100..199", "112", "sip:113@lab.test"),
            ("112", "113", "112#", "1120"),
            ("*", "100..199", "sip:150@other.test", "150"),
            ("*", "*@gateway.test", "sip:150@other.test", "sip:150@gateway.test"),
            ("*@other.test", "101, bob@other.test", "sip:101@other.test", "sip:bob@other.test"),
        ] {
            let read = |text: &str| TargetLimits::read(&[text.to_owned()]).unwrap();
            let limits = TargetLimits::restored("lab.test", &read(forbidden), &read(allowed));

            let found =
                [refused, accepted].map(|target| limits.forbid(&ForwardTarget::read(target).unwrap()));

            assert_eq!(found, [true, false], "{forbidden} except {allowed}");
        }
    }

    #[test]
    fn a_number_abroad_is_forbidden_in_every_form() {
        let read = |text: &str| TargetLimits::read(&[text.to_owned()]).unwrap();
        let limits = TargetLimits::restored("lab.test", &read("00*, +*"), &read("+49*, 0049*"));
        let is_forbidden = |target| limits.forbid(&ForwardTarget::read(target).unwrap());

        for abroad in [
            "0044 20 7946 0958",
            "+44123456",
            "tel:+44123456",
            "sip:0044123@lab.test",
            "sip:%2B44123@gateway.test;user=phone",
            "sip:+44-123;npdi@lab.test",
        ] {
            assert!(is_forbidden(abroad), "{abroad}");
        }
        for near in ["201", "030 123456", "+49 30 123456", "sip:bob@lab.test"] {
            assert!(!is_forbidden(near), "{near}");
        }
    }

    #[test]
    fn a_stored_forward_to_a_forbidden_target_does_not_apply() {
        let limits =
            TargetLimits::restored("lab.test", &TargetLimits::read(&["00*".to_owned()]).unwrap(), &[]);
        let rules = CallRules::parse_for(
            br#"{"forward": {"default": {"always": "0044123", "busy": "201"}}}"#,
            &[""; 0],
        )
        .unwrap();

        assert_eq!(rules.check_targets(&limits), Err(BadRules::Forbidden("0044123".into())));
        assert_eq!(rules.within(&limits).to_json(), r#"{"forward":{"default":{"busy":[{"to":"201"}]}}}"#);
    }
}
