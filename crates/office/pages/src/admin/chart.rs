//! The chart of a day and its week by status, for a person or a department.
//!
//! Each day is a band with a column for every five minutes. The height of a status in a column is its share of the time of all
//! people, so the band of one person is a timeline. Tables have the same figures.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Range;
use std::time::Duration;

use api::error::{ApiError, ApiResult};
use api::managers::clock;
use askama::Template;
use futures_util::{StreamExt, stream};
use jiff::ToSpan;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use placement::PresentityKey;
use presence::status::Status;
use presence::time::Timestamp;
use proto::v1;
use tokio::time::{Instant, timeout_at};

use super::form::{Form, answer};
use super::timeline::{STEP, Timeline, Times, begin_of};
use super::{Scope, Visit, link, missing};
use crate::frame::Frame;
use crate::language::t;
use crate::view::{label, span};
use crate::visitor::{Answer, Fields};

/// The people of a department whose records are read.
const MAX_PEOPLE: u32 = 200;
const CONCURRENT_READS: usize = 8;
/// After this time the chart is drawn of the people who were read, before the request times out.
const READ_TIME: Duration = Duration::from_secs(3);
/// The changes of one person in a week, as many as a manager returns at a time.
const MAX_CHANGES: u32 = 10_000;
/// The status at the begin of a week follows from so many changes within so many milliseconds before it.
const MAX_EARLIER_CHANGES: u32 = 200;
const LOOK_BACK: u64 = 90 * 24 * HOUR;
const HOUR: u64 = 3_600_000;

#[derive(Template)]
#[template(path = "admin/chart.html")]
struct ChartPage<'a> {
    frame: Frame,
    form: Form,
    scope: Scope,
    query: &'a Fields,
    departments: Vec<v1::Department>,
    chart: Option<Chart>,
}

struct Chart {
    /// The person or the department.
    title: String,
    people: u64,
    zone: String,
    /// What the figures lack.
    gaps: Vec<String>,
    /// The names and labels of the statuses that occur, which are the columns of the tables.
    statuses: Vec<(&'static str, String)>,
    day: Period,
    hours: Vec<Period>,
    week: Vec<Period>,
    earlier: String,
    later: String,
}

/// A band of the chart, and a row of a table.
struct Period {
    title: String,
    /// The number of columns.
    width: usize,
    /// The name of each status with its area.
    paths: Vec<(&'static str, String)>,
    /// The mean time of a person in each status.
    times: Vec<String>,
}

pub async fn page(visit: Visit) -> Answer {
    let scope = visit.scope().await;
    let request = v1::FindPeopleRequest { limit: 1, ..Default::default() };
    // The chart of a person needs no directory.
    let mut departments =
        visit.service().people.find(&scope.caller, request).await.unwrap_or_default().departments;
    departments.retain(|department| !department.slug.is_empty());
    let (form, chart) = match chart(&visit, &scope).await {
        Ok(chart) => (Form::after(&visit.query), chart),
        Err(error) => (Form::refused(Fields::default(), error), None),
    };
    answer(form, |form| ChartPage {
        frame: visit.visitor.frame(),
        form,
        scope,
        query: &visit.query,
        departments,
        chart,
    })
}

async fn chart(visit: &Visit, scope: &Scope) -> ApiResult<Option<Chart>> {
    let Some((title, people, count)) = chosen(visit, scope).await? else { return Ok(None) };
    let ((zone, zone_name), now) = (visit.zone()?, clock::now().date());
    let day = visit.date("day")?.unwrap_or_else(|| now.to_zoned_datetime(zone.clone()).date());
    let monday = day.saturating_sub(day.weekday().to_monday_zero_offset().days());
    let week = days(monday, 7, &zone);
    let (mut timeline, mut is_complete) = (Timeline::new(week.clone()), true);
    let reads: Vec<_> = people.iter().map(|person| changes(visit, person, week.clone())).collect();
    let mut reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
    let (deadline, mut read) = (Instant::now() + READ_TIME, 0_u64);
    while let Ok(Some(found)) = timeout_at(deadline, reads.next()).await {
        read += 1;
        let found = found?;
        is_complete &= !found.incomplete;
        timeline.add(&found.changes, now.as_millisecond().unsigned_abs());
    }
    if read == 0 {
        return Err(ApiError::busy(t("admin-chart-late"), reasons::reload()));
    }
    let mut gaps = Vec::new();
    if u64::from(count) > read {
        gaps.push(
            t("admin-chart-some-people")
                .with("read", read)
                .with("people", count)
                .with("max", MAX_PEOPLE)
                .to_string(),
        );
    }
    if !is_complete {
        gaps.push(t("admin-chart-incomplete").to_string());
    }
    let statuses: BTreeSet<_> = timeline.steps(week).iter().flat_map(Times::keys).copied().collect();
    let period = |title, range| Period::of(title, timeline.steps(range), &statuses, read);
    let of_day = |day: Date, title: String| period(title, days(day, 1, &zone));
    let hour = |at| {
        period(
            Timestamp(at).date().to_zoned_datetime(zone.clone()).strftime("%H:%M").to_string(),
            at..at + HOUR,
        )
    };
    let moved = |weeks: i64| {
        let kept = ["of", "department", "domain", "tz", "zone"].map(|name| (name, visit.query.get(name)));
        link(
            "/admin/chart",
            &[&kept[..], &[("day", &day.saturating_add(weeks.weeks()).to_string())]].concat(),
        )
    };
    Ok(Some(Chart {
        title,
        people: read,
        zone: zone_name,
        gaps,
        statuses: statuses.iter().map(|status| (status.name(), label(*status))).collect(),
        day: of_day(day, long_date(day)),
        hours: days(day, 1, &zone).step_by(HOUR as usize).map(hour).collect(),
        week: monday.series(1.day()).take(7).map(|day| of_day(day, short_date(day))).collect(),
        earlier: moved(-1),
        later: moved(1),
    }))
}

/// Returns the title, the people of the chart, and the number of people that it should have. `None` if nothing is chosen.
async fn chosen(visit: &Visit, scope: &Scope) -> ApiResult<Option<(String, Vec<PresentityKey>, u32)>> {
    let (service, caller, slug) = (visit.service(), &scope.caller, visit.query.get("department"));
    match visit.query.get("of") {
        "" if slug.is_empty() => Ok(None),
        "" => {
            let request = v1::FindPeopleRequest {
                department: slug.to_owned(),
                limit: MAX_PEOPLE,
                ..Default::default()
            };
            let found = service.people.find(caller, request).await?;
            let people: Vec<_> = found.people.into_iter().filter_map(|shown| shown.person).collect();
            let title = people.first().ok_or_else(|| missing("department", slug))?.department.clone();
            let people = people.iter().map(|person| PresentityKey::restored(&person.address)).collect();
            Ok(Some((title, people, found.count)))
        }
        name => {
            let address = service
                .people
                .find_name(if name.contains('@') { visit.caller() } else { caller }, name)
                .await?;
            let details = service.people.get(visit.caller(), &address).await.unwrap_or_default();
            let person = api::features::people::record(&details).filter(|person| !person.name.is_empty());
            let title = person.map_or_else(|| address.to_string(), |person| person.name.clone());
            Ok(Some((title, vec![address], 1)))
        }
    }
}

/// Returns the changes of a person in a range, after those that decide the status at its begin.
async fn changes(visit: &Visit, person: &PresentityKey, range: Range<u64>) -> ApiResult<v1::HistoryResponse> {
    let read = |from, to, limit| {
        let request = v1::HistoryRequest { from, to, limit, ..Default::default() };
        visit.service().history.changes(visit.caller(), person, request)
    };
    let within = read(range.start, range.end, MAX_CHANGES).await?;
    if within.changes.len() >= MAX_CHANGES as usize {
        return Ok(v1::HistoryResponse { incomplete: true, ..within });
    }
    let before = read(range.start.saturating_sub(LOOK_BACK), range.start, MAX_EARLIER_CHANGES).await?;
    let incomplete = before.incomplete || within.incomplete;
    Ok(v1::HistoryResponse { changes: [before.changes, within.changes].concat(), incomplete })
}

/// Returns the milliseconds since 1970 of some days.
fn days(first: Date, count: i64, zone: &TimeZone) -> Range<u64> {
    begin_of(first, zone)..begin_of(first.saturating_add(count.days()), zone)
}

fn long_date(day: Date) -> String {
    t("admin-chart-date")
        .with("weekday", day.strftime("%A"))
        .with("day", day.day())
        .with("month", day.strftime("%B"))
        .with("year", day.year())
        .into()
}

fn short_date(day: Date) -> String {
    t("admin-chart-short-date")
        .with("weekday", day.strftime("%a"))
        .with("day", day.day())
        .with("month", day.strftime("%b"))
        .into()
}

impl Period {
    fn of(title: String, steps: &[Times], statuses: &BTreeSet<Status>, people: u64) -> Period {
        let (mut paths, mut x) = (BTreeMap::<Status, String>::new(), 0);
        let height = |time: u64| time as f64 * 100.0 / (STEP * people) as f64;
        for alike in steps.chunk_by(|one, other| one == other) {
            let (width, mut below) = (alike.len(), 0);
            // The status with the lowest precedence is at the bottom.
            for (status, time) in alike[0].iter().rev() {
                let (bottom, top) = (100.0 - height(below), 100.0 - height(below + time));
                // Writing to a string cannot fail.
                let _ = write!(paths.entry(*status).or_default(), "M{x} {top:.1}h{width}V{bottom:.1}H{x}z");
                below += time;
            }
            x += width;
        }
        let time = |status| match steps.iter().filter_map(|times| times.get(status)).sum::<u64>() {
            0 => "–".to_owned(),
            sum => span((sum / people / 1_000).max(1)),
        };
        Period {
            title,
            width: steps.len(),
            paths: paths.into_iter().map(|(status, path)| (status.name(), path)).collect(),
            times: statuses.iter().map(time).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_statuses_of_a_department_are_stacked_by_their_shares() {
        let both = Times::from([(Status::Away, STEP), (Status::Available, 2 * STEP)]);
        let statuses = BTreeSet::from([Status::Ringing, Status::Away, Status::Available]);

        let period = Period::of(String::new(), &[Times::new(), both.clone(), both], &statuses, 4);

        let paths: Vec<_> = period.paths.iter().map(|(status, path)| (*status, &**path)).collect();
        assert_eq!(paths, [("away", "M1 25.0h2V50.0H1z"), ("available", "M1 50.0h2V100.0H1z")]);
        assert_eq!(period.times, ["–", "2 min", "5 min"]);
    }
}
