//! Turns a count of phones and subscriptions into the usage of tenants, and reads the usage of a period. Days are in UTC, and times are
//! milliseconds of calendar time.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use notation::DayEdge;
use prost::Message as _;
use proto::v1::catalogue_change::Kind;
use proto::v1::{CatalogueChange, RecordsPart, TenantUsage, UsageDay, UsageRequest};

use super::Tenancy;
use crate::BadChangeKind::{Invalid, Missing};
use crate::{BadChange, change};

/// What some slots of a group have of one domain.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DomainUsage {
    pub domain: String,
    pub phones: u32,
    /// Those whose watchers are in the domain.
    pub subscriptions: u32,
}

/// A command has at most 60 KiB, and a name at most 253 bytes.
const TENANTS_PER_COMMAND: usize = 200;
/// A day is final so long after its end. A count of that day is stored by then, or has missed its deadline.
const FINAL_AFTER: u64 = 60_000;

impl Tenancy {
    /// Returns the changes that record a count, each for a command of its own. There are none if no figure of the day rises.
    pub fn record_usage(&self, counted: &[DomainUsage], now: u64) -> Vec<CatalogueChange> {
        let mut tenants = BTreeMap::new();
        for name in self.possible_names() {
            let mut domains = self.tenant_domains(name);
            if domains.is_empty() {
                continue;
            }
            domains.retain(|domain| self.tenant_of(domain) == Some(name));
            let usage = TenantUsage {
                tenant: name.to_owned(),
                people: u32::try_from(self.catalogue.invoiced_in(&domains)).unwrap_or(u32::MAX),
                is_suspended: domains.iter().any(|domain| self.is_suspended(domain)),
                ..TenantUsage::default()
            };
            tenants.insert(name, usage);
        }
        for part in counted.iter().filter(|part| !self.is_suspended(&part.domain)) {
            if let Some(name) = self.tenant_of(&part.domain)
                && let Some(usage) = tenants.get_mut(name)
            {
                usage.phones = usage.phones.saturating_add(part.phones);
                usage.subscriptions = usage.subscriptions.saturating_add(part.subscriptions);
            }
        }
        let today = |tenants| UsageDay { day: date_at(now).to_string(), tenants, ..UsageDay::default() };
        let risen = self.catalogue.unrecorded(today(tenants.into_values().collect()));
        risen
            .chunks(TENANTS_PER_COMMAND)
            .map(|part| change(Kind::RecordUsage(today(part.to_vec()))))
            .collect()
    }

    /// Returns whether a count would add to the period of a request.
    pub fn usage_includes_today(request: &UsageRequest, now: u64) -> Result<bool, BadChange> {
        Ok(period(request, now)?.contains(&date_at(now).to_string()))
    }

    /// Returns the days of a request, oldest first.
    pub fn usage(
        &self,
        request: &UsageRequest,
        now: u64,
    ) -> Result<impl Iterator<Item = UsageDay> + use<>, BadChange> {
        let dates = period(request, now)?;
        let name = request.tenant.trim().to_owned();
        // An empty table for a mistyped name would be an invoice over nothing.
        let has_name = |day: UsageDay| day.tenants.iter().any(|usage| usage.tenant == name);
        let ever = String::new()..=Date::MAX.to_string();
        if !name.is_empty() && !self.has_tenant(&name) && !self.catalogue.usage(&ever).any(has_name) {
            return Err(Missing.because(
                format!("there is no tenant {name:?}, and no usage under that name"),
                "leave the tenant out to get all names",
            ));
        }
        let first_open_day = date_at(now.saturating_sub(FINAL_AFTER)).to_string();
        Ok(self.catalogue.usage(&dates).filter_map(move |mut day| {
            day.is_final = day.day < first_open_day && !day.is_incomplete;
            day.tenants.retain(|usage| name.is_empty() || usage.tenant == name);
            (!day.tenants.is_empty()).then_some(day)
        }))
    }

    /// Marks the days in a part of a backup that were open at the backup and have ended before its restore. The lost cluster may have
    /// reported these days as final, with higher figures.
    pub fn mark_incomplete_usage(
        part: &mut RecordsPart,
        taken_at: u64,
        restored_at: u64,
    ) -> Result<(), prost::DecodeError> {
        let dates =
            date_at(taken_at.saturating_sub(FINAL_AFTER)).to_string()..date_at(restored_at).to_string();
        for encoded in &mut part.usage {
            let day = UsageDay::decode(encoded.clone())?;
            if dates.contains(&day.day) {
                *encoded = UsageDay { is_incomplete: true, ..day }.encode_to_vec().into();
            }
        }
        Ok(())
    }
}

/// The period ends today at the latest, because a later day is from a wrong clock.
fn period(request: &UsageRequest, now: u64) -> Result<RangeInclusive<String>, BadChange> {
    let today = date_at(now);
    let (from, to) = match [&request.month, &request.from, &request.to].map(|text| text.trim()) {
        ["", from, to] => (from, to),
        [text, "", ""] if month(text).is_some() => (text, text),
        [text, "", ""] => {
            return Err(Invalid.because(format!("{text:?} is no month"), "write one such as 2026-03"));
        }
        _ => {
            return Err(
                Invalid.because("`month` stands for `from` and `to`", "leave out the month, or the days")
            );
        }
    };
    let last = if to.is_empty() { today } else { date(to, Date::last_of_month)? };
    let first = if from.is_empty() { last.first_of_month() } else { date(from, Date::first_of_month)? };
    if last < first {
        return Err(Invalid.because(
            format!("the period begins on {first}, after its end on {last}"),
            "write an earlier begin",
        ));
    }
    Ok(first.to_string()..=last.min(today).to_string())
}

/// Reads a date, or a month for its day `of_month`.
fn date(text: &str, of_month: fn(Date) -> Date) -> Result<Date, BadChange> {
    if let Some(first) = month(text) {
        return Ok(of_month(first));
    }
    let moment = notation::moment(text, DayEdge::Begin).map_err(|bad| {
        Invalid.because(bad.fault(), "write a day such as 2026-03-01, or a month such as 2026-03")
    })?;
    Ok(TimeZone::UTC.to_datetime(moment).date())
}

/// Returns the first day of a month such as `2026-03`.
fn month(text: &str) -> Option<Date> {
    let (year, month) = text.split_once('-').filter(|(year, _)| year.len() == 4)?;
    Date::new(year.parse().ok()?, month.parse().ok()?, 1).ok()
}

fn date_at(time: u64) -> Date {
    let moment = i64::try_from(time).ok().and_then(|time| Timestamp::from_millisecond(time).ok());
    TimeZone::UTC.to_datetime(moment.unwrap_or(Timestamp::MAX)).date()
}

#[cfg(test)]
mod tests {
    use proto::v1::{SetTenantRequest, TenantStanding};

    use super::*;
    use crate::Catalogue;
    use crate::tenancy::tests::{about, request, with};
    use crate::testing::{applied, company};

    const DAY: u64 = 86_400_000;

    #[test]
    fn a_day_has_the_highest_sums_of_all_groups_and_is_final_after_its_end() {
        let tenancy = counted(&company(), &[(2, 10), (3, 10)], 1);
        let tenancy = counted(&tenancy, &[(1, 30)], DAY - 1);
        let tenancy = counted(&tenancy, &[(1, 1)], DAY);

        let days = read(&tenancy, "lab", DAY + FINAL_AFTER);

        assert_eq!(days, ["1970-01-01 3 5 30 final", "1970-01-02 3 1 1"]);
        assert!(tenancy.record_usage(&[], DAY).is_empty(), "a lower count costs no command");
    }

    #[test]
    fn a_day_is_suspended_only_if_no_count_found_the_tenant_served() {
        let suspension =
            SetTenantRequest { standing: Some(TenantStanding::Suspended.into()), ..about("lab") };
        let tenancy = with(&counted(&company(), &[(1, 1)], 1), &suspension).unwrap();

        let tenancy = counted(&counted(&tenancy, &[(2, 2)], 2), &[(2, 2)], DAY);

        assert_eq!(read(&tenancy, "lab", DAY), ["1970-01-01 3 1 1", "1970-01-02 3 0 0 suspended"]);
    }

    #[test]
    fn the_usage_outlasts_its_tenant_and_a_snapshot() {
        let tenancy = counted(&with(&company(), &request("acme", &["acme.test"])).unwrap(), &[], 1);
        let mut tenancy = applied(&tenancy, Kind::RemoveTenant("acme".into()));

        let mut restored = Catalogue::default();
        tenancy.catalogue.clone().into_parts().for_each(|part| restored.restore(part).unwrap());
        tenancy.set_catalogue(restored);

        assert_eq!(read(&tenancy, "acme", 1), ["1970-01-01 0 0 0"]);
        assert!(
            tenancy.usage(&UsageRequest { tenant: "acne".into(), ..UsageRequest::default() }, 1).is_err()
        );
    }

    #[test]
    fn a_day_that_ended_between_a_backup_and_its_restore_is_never_final() {
        let noon = DAY + DAY / 2;
        for (restored_at, expected) in
            [(noon + 1, "1970-01-02 3 2 2 final"), (noon + DAY, "1970-01-02 3 2 2 incomplete")]
        {
            let mut tenancy = counted(&counted(&company(), &[(1, 1)], 1), &[(1, 1)], noon);

            let mut restored = Catalogue::default();
            for mut part in tenancy.catalogue.clone().into_parts() {
                Tenancy::mark_incomplete_usage(&mut part, noon, restored_at).unwrap();
                restored.restore(part).unwrap();
            }
            tenancy.set_catalogue(restored);
            let tenancy = counted(&tenancy, &[(2, 2)], noon);

            assert_eq!(read(&tenancy, "lab", 9 * DAY), ["1970-01-01 3 1 1 final", expected]);
        }
    }

    #[test]
    fn a_clock_that_is_years_ahead_displaces_one_day() {
        let days = Catalogue::MAX_USAGE_DAYS as u64;
        let tenancy =
            (0..days).chain([20_000]).fold(company(), |tenancy, day| counted(&tenancy, &[], day * DAY));

        assert_eq!(read(&tenancy, "lab", days * DAY).len(), Catalogue::MAX_USAGE_DAYS - 1);
    }

    #[test]
    fn a_period_is_a_month_unless_the_request_names_its_days() {
        for (month, from, to, expected) in [
            ("", "", "", Some("1970-03-01 1970-03-02")),
            ("1970-02", "", "", Some("1970-02-01 1970-02-28")),
            ("", "1970-01", "15.02.1970", Some("1970-01-01 1970-02-15")),
            ("1970-13", "", "", None),
            ("1970-02", "1970-02-03", "", None),
            ("", "1970-02-03", "1970-02-02", None),
        ] {
            let request =
                UsageRequest { month: month.into(), from: from.into(), to: to.into(), tenant: String::new() };

            let dates =
                period(&request, 60 * DAY).ok().map(|dates| format!("{} {}", dates.start(), dates.end()));

            assert_eq!(dates.as_deref(), expected, "{request:?}");
        }
    }

    /// `groups`: the phones and the subscriptions of `lab.test` in each group.
    fn counted(tenancy: &Tenancy, groups: &[(u32, u32)], now: u64) -> Tenancy {
        let parts = groups.iter().map(|&(phones, subscriptions)| DomainUsage {
            domain: "lab.test".into(),
            phones,
            subscriptions,
        });
        let changes = tenancy.record_usage(&parts.collect::<Vec<_>>(), now);
        changes.into_iter().fold(tenancy.clone(), |tenancy, change| applied(&tenancy, change.kind.unwrap()))
    }

    fn read(tenancy: &Tenancy, tenant: &str, now: u64) -> Vec<String> {
        let request =
            UsageRequest { tenant: tenant.into(), from: "1970-01".into(), ..UsageRequest::default() };
        let line = |UsageDay { day, tenants, is_final, is_incomplete }| {
            let TenantUsage { people, phones, subscriptions, is_suspended, .. } = tenants[0];
            let suspended = if is_suspended { " suspended" } else { "" };
            let incomplete = if is_incomplete { " incomplete" } else { "" };
            format!(
                "{day} {people} {phones} {subscriptions}{suspended}{incomplete}{}",
                if is_final { " final" } else { "" }
            )
        };
        tenancy.usage(&request, now).unwrap().map(line).collect()
    }
}
