//! The names of colleagues in place of numbers. The call rules store the number; a page shows and takes `Bob Berg (102)`.

use api::clients::caller::Caller;
use api::error::ApiResult;
use api::service::ApiService;
use call_rules::{ForwardTarget, TargetLimits};
use catalogue::Words;
use placement::PresentityKey;
use proto::v1;

use crate::language::{Phrase, t};
use crate::view::{is_number, short};
use crate::wall;

/// The colleagues that a field suggests. The name of any other colleague can be typed.
const MAX_SUGGESTED: u32 = 500;
/// The colleagues that a refusal lists.
const MAX_LISTED: usize = 5;
/// A longer number is taken for an outside number.
const MAX_EXTENSION_DIGITS: usize = 5;

/// Some colleagues of one person, as far as the visitor may find them.
#[derive(Default)]
pub struct ColleagueNames {
    /// The domain in which the person's numbers are dialled.
    domain: String,
    people: Vec<v1::Person>,
    /// The directory has more matches than were read.
    is_partial: bool,
}

impl ColleagueNames {
    /// Reads the colleagues to suggest, and those with the `shown` numbers and addresses.
    pub async fn read(
        service: &ApiService,
        caller: &Caller,
        who: &PresentityKey,
        shown: &[String],
    ) -> ColleagueNames {
        // Without a directory the page shows numbers.
        let empty = |_| ColleagueNames { domain: who.domain().to_owned(), ..ColleagueNames::default() };
        let mut names =
            ColleagueNames::find(service, caller, who, "", Vec::new()).await.unwrap_or_else(empty);
        let unnamed = shown.iter().filter(|target| names.person(target).is_none());
        let unnamed = unnamed.filter_map(|target| names.address(target));
        let unnamed: Vec<_> = unnamed.take(MAX_SUGGESTED as usize).collect();
        if names.is_partial && !unnamed.is_empty() {
            let more = ColleagueNames::find(service, caller, who, "", unnamed).await;
            names.people.extend(more.unwrap_or_default().people);
        }
        names
    }

    /// Reads the colleagues whom a typed name may mean.
    pub async fn search(
        service: &ApiService,
        caller: &Caller,
        who: &PresentityKey,
        typed: &str,
    ) -> ApiResult<ColleagueNames> {
        ColleagueNames::find(service, caller, who, split(typed).0, Vec::new()).await
    }

    /// Returns the target that a name means. Refuses a name that means no single colleague.
    pub fn target_named(&self, typed: &str) -> Result<String, String> {
        let (name, target) = split(typed);
        // The search of the directory also matches departments, and "Tina" in "Martina".
        let words = Words::of(name);
        let mut matches: Vec<_> =
            self.reachable().filter(|person| words.match_whole_words(&person.name)).collect();
        if let Some(target) = target {
            let is_current = self.person(target).is_some_and(|person| matches.contains(&person));
            if is_current {
                return Ok(target.to_owned());
            }
            matches.clear();
        }
        let is_exact = |person: &&v1::Person| person.name.to_lowercase() == name.to_lowercase();
        let has_exact = matches.iter().any(is_exact);
        if has_exact {
            matches.retain(is_exact);
        }
        let value = notation::quoted(typed);
        match matches[..] {
            [] => Err(t("me-no-colleague").with("value", value).into()),
            [person] if has_exact || !self.is_partial => Ok(self.target(person).to_string()),
            _ => {
                let listed = matches.iter().take(MAX_LISTED);
                let labels: Vec<_> =
                    listed.map(|person| labelled(person, self.target(person).as_str())).collect();
                Err(t("me-several-colleagues").with("value", value).with("names", labels.join(", ")).into())
            }
        }
    }

    /// Returns a number or an address with the name of its colleague, if it has one.
    pub fn label(&self, target: &str) -> String {
        match self.person(target) {
            Some(person) => labelled(person, target),
            None => target.to_owned(),
        }
    }

    /// Does the same for the URI of a decision, in which a number has a domain.
    pub fn label_of_uri(&self, uri: &str) -> String {
        let local = PresentityKey::of(uri).filter(|address| address.domain() == self.domain);
        let number = local.map(|address| address.user().into_owned()).filter(|user| is_number(user));
        short(&self.label(number.as_deref().unwrap_or(uri))).to_owned()
    }

    /// Returns the labels of the colleagues to whom calls may be forwarded.
    pub fn suggestions(&self, limits: &TargetLimits) -> Vec<String> {
        let targets = self.reachable().map(|person| (person, self.target(person)));
        let allowed = targets.filter(|(_, target)| !limits.forbid(target));
        let mut labels: Vec<_> = allowed.map(|(person, target)| labelled(person, target.as_str())).collect();
        labels.sort();
        labels
    }

    /// Returns the label and the main address of each colleague.
    pub fn choices(&self) -> Vec<(String, &str)> {
        let people = self.people.iter();
        let mut choices: Vec<_> = people
            .map(|person| (labelled(person, self.target(person).as_str()), person.address.as_str()))
            .collect();
        choices.sort();
        choices
    }

    /// Returns why some targets may not ring. They are not refused, because a mailbox or a group of the PBX is no colleague either.
    pub async fn doubts(&self, service: &ApiService, targets: Vec<String>) -> Vec<Phrase> {
        let mut doubts = Vec::new();
        for target in targets {
            let doubt = self.doubt(service, &target).await;
            doubts.extend(doubt.map(|doubt| doubt.with("target", short(&self.label(&target)).to_owned())));
        }
        doubts
    }

    async fn doubt(&self, service: &ApiService, target: &str) -> Option<Phrase> {
        if let Some(person) = self.person(target) {
            let details = service.people.details_or_default(&PresentityKey::restored(&person.address)).await;
            return catalogue::is_blocked(&details.person?.person?).then(|| t("me-target-blocked"));
        }
        // The warning is the same for all other domains, so it does not reveal which of them are customers.
        if target.contains('@') && catalogue::domain_of(&self.address(target)?) != self.domain {
            return Some(t("me-target-foreign"));
        }
        let is_extension =
            target.len() <= MAX_EXTENSION_DIGITS && target.bytes().all(|byte| byte.is_ascii_digit());
        (is_extension && !self.people.is_empty()).then(|| t("me-target-unknown"))
    }

    async fn find(
        service: &ApiService,
        caller: &Caller,
        who: &PresentityKey,
        search: &str,
        addresses: Vec<String>,
    ) -> ApiResult<ColleagueNames> {
        let domain = who.domain().to_owned();
        // The operator would also find the people of other tenants.
        let caller = wall::reader(caller, &domain, &[]);
        let request = v1::FindPeopleRequest {
            search: search.to_owned(),
            addresses,
            limit: MAX_SUGGESTED,
            ..Default::default()
        };
        let found = service.people.find(&caller, request).await?;
        let mut people: Vec<_> = found.people.into_iter().filter_map(|shown| shown.person).collect();
        people.retain(|person| person.erasure == 0 && !person.is_missing);
        people.retain(|person| !person.name.is_empty() && person.address != who.as_str());
        Ok(ColleagueNames { domain, people, is_partial: found.count > MAX_SUGGESTED })
    }

    /// Returns the extension of a colleague if it can be dialled in the person's domain, or else the address.
    fn target(&self, person: &v1::Person) -> ForwardTarget {
        let number = catalogue::number(person);
        if is_number(&number) && self.address(&number).is_some_and(|address| has_address(person, &address)) {
            ForwardTarget::Number(number)
        } else {
            ForwardTarget::Uri(PresentityKey::restored(&person.address).uri())
        }
    }

    fn reachable(&self) -> impl Iterator<Item = &v1::Person> {
        self.people.iter().filter(|person| !catalogue::number(person).is_empty())
    }

    fn person(&self, target: &str) -> Option<&v1::Person> {
        let address = self.address(target)?;
        self.people.iter().find(|person| has_address(person, &address))
    }

    fn address(&self, target: &str) -> Option<String> {
        let target: ForwardTarget = target.parse().ok()?;
        Some(PresentityKey::of(&target.uri(&self.domain))?.as_str().to_owned())
    }
}

/// Returns whether the text in the field of a target is a name. Whatever the API takes as a target keeps its meaning.
pub fn is_name(typed: &str) -> bool {
    let (name, target) = split(typed);
    let has_words = name.contains(char::is_alphabetic);
    has_words && (target.is_some() || !name.contains(['@', ':']) && ForwardTarget::read(typed).is_err())
}

/// Splits `Bob Berg (102)` into the name and the target.
fn split(typed: &str) -> (&str, Option<&str>) {
    match typed.strip_suffix(')').and_then(|rest| rest.rsplit_once(" (")) {
        Some((name, target)) if target.parse::<ForwardTarget>().is_ok() => (name, Some(target)),
        _ => (typed, None),
    }
}

fn labelled(person: &v1::Person, target: &str) -> String {
    format!("{} ({})", person.name.trim(), short(target))
}

fn has_address(person: &v1::Person, address: &str) -> bool {
    person.address == address || person.addresses.iter().any(|alias| alias == address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_means_exactly_one_colleague() {
        for (typed, target) in [
            ("bob berg", Some("102")),
            ("Berger", Some("103")),
            ("Bob Berger (103)", Some("103")),
            ("Eva", Some("sip:102@branch.test")),
            ("Bob", None),
            ("Eva (103)", None),
            ("Zoe", None),
            ("erger", None),
        ] {
            assert!(is_name(typed), "{typed}");
            assert_eq!(names().target_named(typed).ok().as_deref(), target, "{typed}");
        }
        assert_eq!(["", "+43 (0)1 234", "bob@lab.test", "tel:+431", "201,202"].map(is_name), [false; 5]);
    }

    #[test]
    fn a_forbidden_colleague_is_not_suggested() {
        let limits = TargetLimits::restored("lab.test", &["103".to_owned()], &[]);

        assert_eq!(names().suggestions(&limits), ["Bob Berg (102)", "Eva (102@branch.test)"]);
    }

    #[test]
    fn the_target_of_a_decision_is_shown_as_it_is_dialled() {
        let uris = ["sip:102@lab.test", "sip:0043@lab.test", "sip:103@other.test"];

        assert_eq!(uris.map(|uri| names().label_of_uri(uri)), ["Bob Berg (102)", "0043", "103@other.test"]);
    }

    fn names() -> ColleagueNames {
        let people =
            [("Bob Berg", "102@lab.test"), ("Bob Berger", "103@lab.test"), ("Eva", "102@branch.test")];
        let people = people.map(|(name, address)| v1::Person {
            name: name.into(),
            address: address.into(),
            ..Default::default()
        });
        ColleagueNames { domain: "lab.test".into(), people: people.into(), is_partial: false }
    }
}
