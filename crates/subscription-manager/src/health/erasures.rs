//! Notices erasures, renumberings and removals of tenants that make no progress.

use std::time::{Duration, Instant};

use catalogue::Catalogue;
use proto::v1::TenantStanding;

/// The oldest unfinished step, and when this manager first saw it.
#[derive(Default)]
pub(super) struct ErasureHealth(Option<(Step, Instant)>);

#[derive(PartialEq)]
struct Step {
    /// The version of the catalogue in which the step began.
    version: u64,
    subject: String,
}

/// Far above the time that a large group takes to read its documents.
pub(crate) const MAX_STEP_TIME: Duration = Duration::from_secs(120);

impl ErasureHealth {
    /// Returns what is stuck.
    pub fn update(&mut self, catalogue: &Catalogue, now: Instant) -> Option<String> {
        let before = self.0.take();
        let step = oldest_step(catalogue)?;
        let since = before.filter(|(known, _)| *known == step).map_or(now, |(_, since)| since);
        let reason = (now.duration_since(since) >= MAX_STEP_TIME)
            .then(|| format!("{} makes no progress; it needs a majority in every group, and the managers log any other cause", step.subject));
        self.0 = Some((step, since));
        reason
    }
}

/// Returns the warning for a backup without a majority, which cannot wait for a renumbering. Its groups may be in different stages.
pub(crate) fn backup_warning(catalogue: &Catalogue) -> Option<&'static str> {
    catalogue.has_renumberings().then_some("it was taken during the change of an extension, so the rules, lists and forwards about that person may be wrong; prefer another backup")
}

fn oldest_step(catalogue: &Catalogue) -> Option<Step> {
    let erasures = catalogue.leaving().map(|(_, since)| (since, "the erasure of a person"));
    let renumberings =
        catalogue.renumberings().map(|renumbering| (renumbering.since, "the change of an extension"));
    if let Some((version, subject)) = erasures.chain(renumberings).min() {
        return Some(Step { version, subject: subject.to_owned() });
    }
    // A removal consists of erasures, so it is stuck if it begins no erasure.
    let tenant = catalogue.tenants().values().find(|tenant| tenant.standing() == TenantStanding::Removing)?;
    Some(Step { version: tenant.revision, subject: format!("the removal of the tenant {}", tenant.name) })
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{AddressChange, Person, Renumber};

    use super::*;

    #[test]
    fn a_backup_has_a_warning_only_during_a_renumbering() {
        assert!(backup_warning(&renumbering()).is_some());
        assert_eq!(backup_warning(&Catalogue::default()), None);
    }

    #[test]
    fn a_backup_notices_a_renumbering_that_began_and_ended_between_its_snapshots() {
        let mut catalogue = renumbering();
        let before = catalogue.version() - 1;

        while catalogue.has_renumberings() {
            assert!(catalogue.may_have_renumbered_since(catalogue.version()));
            let finish = catalogue::change(Kind::FinishErasures(catalogue.version()));
            catalogue.apply(vec![finish], 0).unwrap();
        }

        assert!(catalogue.may_have_renumbered_since(before));
        assert!(!catalogue.may_have_renumbered_since(catalogue.version()));
    }

    #[test]
    fn a_renumbering_is_stuck_only_while_one_stage_lasts_too_long() {
        let mut catalogue = renumbering();
        let mut health = ErasureHealth::default();
        let began = Instant::now();

        let at_first = health.update(&catalogue, began);
        let later = health.update(&catalogue, began + MAX_STEP_TIME);
        catalogue.apply(vec![catalogue::change(Kind::FinishErasures(2))], 0).unwrap();
        let in_next_stage = health.update(&catalogue, began + MAX_STEP_TIME);

        assert!(later.unwrap().starts_with("the change of an extension"));
        assert_eq!((at_first, in_next_stage), (None, None));
    }

    fn renumbering() -> Catalogue {
        let mut catalogue = Catalogue::default();
        let person = Person { address: "101@lab.test".into(), ..Person::default() };
        let changes = vec![AddressChange {
            from: "101@lab.test".into(),
            to: "205@lab.test".into(),
            revision: 1,
            merged_revision: 0,
            closes_sip_login: false,
        }];
        for change in [Kind::SetPerson(person), Kind::Renumber(Renumber { changes })] {
            catalogue.apply(vec![catalogue::change(change)], 0).unwrap();
        }
        catalogue
    }
}
