//! Recurrence rules (RFC 5545 section 3.3.10), in local time.
//!
//! Each day is tested by itself, without those before it. So a search costs as much as the days that it covers, however old
//! the rule is, and also if the rule never matches. The iterator of the crate `rrule` begins at DTSTART, and does not return
//! before it has found an occurrence or tried all years until 10000; the tests compare the results of both.

use jiff::ToSpan;
use jiff::civil::{Date, DateTime, Time, Weekday};

use crate::passed_over::quote;
use crate::value::Moment;

/// How much a search may still cost: 1 for each day or time that is tested.
pub type Work = u32;

/// What it may cost to find the last occurrence of a rule with COUNT: the days of 270 years.
const COUNTED: Work = 100_000;

/// The occurrences after DTSTART, which is always the first.
#[derive(Debug)]
pub struct Rule {
    start: DateTime,
    /// From UNTIL or COUNT. An occurrence at this time is the last.
    end: DateTime,
    frequency: Frequency,
    interval: i64,
    week_start: Weekday,
    months: Vec<i16>,
    weeks: Vec<i16>,
    year_days: Vec<i16>,
    month_days: Vec<i16>,
    /// With its number in the month or year; 0 is every one.
    weekdays: Vec<(i16, Weekday)>,
    hours: Vec<i16>,
    minutes: Vec<i16>,
    seconds: Vec<i16>,
    positions: Vec<i16>,
}

/// How the occurrences of a rule with COUNT are counted.
#[derive(Clone, Copy, Debug)]
pub struct Counting {
    /// Later occurrences are not needed.
    pub until: DateTime,
    /// DTSTART counts also if the rule does not match it: only in the first RRULE of an event.
    pub includes_start: bool,
}

impl Counting {
    /// Counts DTSTART and all later occurrences.
    pub const ALL: Counting = Counting { until: DateTime::MAX, includes_start: true };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Frequency {
    Yearly,
    Monthly,
    Weekly,
    Daily,
    Hourly,
    Minutely,
    Secondly,
}

impl Rule {
    /// `to_local`: converts an UNTIL in UTC to the time zone of `start`. Returns the reason if the rule is refused.
    pub fn parse(
        text: &str,
        start: DateTime,
        to_local: impl Fn(DateTime) -> DateTime,
        counting: Counting,
        work: &mut Work,
    ) -> Result<Rule, String> {
        let mut rule = Rule {
            start,
            end: DateTime::MAX,
            frequency: Frequency::Yearly,
            interval: 1,
            week_start: Weekday::Monday,
            months: Vec::new(),
            weeks: Vec::new(),
            year_days: Vec::new(),
            month_days: Vec::new(),
            weekdays: Vec::new(),
            hours: Vec::new(),
            minutes: Vec::new(),
            seconds: Vec::new(),
            positions: Vec::new(),
        };
        let (mut frequency, mut count) = (None, None);
        for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let is_read = match name.to_ascii_uppercase().as_str() {
                "FREQ" => store(&mut frequency, Frequency::parse(value).map(Some)),
                "INTERVAL" => store(&mut rule.interval, value.parse().ok().filter(|interval| *interval > 0)),
                "COUNT" => store(&mut count, value.parse().ok().filter(|count| *count > 0).map(Some)),
                "UNTIL" => store(&mut rule.end, Moment::parse(value).map(|moment| last(moment, &to_local))),
                "WKST" => store(&mut rule.week_start, parse_weekday(value)),
                "BYMONTH" => store(&mut rule.months, numbers(value, 1, 12)),
                "BYWEEKNO" => store(&mut rule.weeks, numbers(value, -53, 53)),
                "BYYEARDAY" => store(&mut rule.year_days, numbers(value, -366, 366)),
                "BYMONTHDAY" => store(&mut rule.month_days, numbers(value, -31, 31)),
                "BYDAY" => store(&mut rule.weekdays, parse_weekdays(value)),
                "BYHOUR" => store(&mut rule.hours, numbers(value, 0, 23)),
                "BYMINUTE" => store(&mut rule.minutes, numbers(value, 0, 59)),
                "BYSECOND" => store(&mut rule.seconds, numbers(value, 0, 59)),
                "BYSETPOS" => store(&mut rule.positions, numbers(value, -366, 366)),
                _ => false,
            };
            if !is_read {
                return Err(format!("{} is not supported", quote(part)));
            }
        }
        rule.frequency = frequency.ok_or("it has no FREQ")?;
        if rule.frequency > Frequency::Daily && !rule.positions.is_empty() {
            return Err("BYSETPOS is supported for days and longer periods only".to_owned());
        }
        rule.complete();
        if let Some(count) = count {
            rule.end = rule.end.min(rule.last_of(count, counting, work)?);
        }
        Ok(rule)
    }

    /// The time of the last occurrence, or later.
    pub fn end(&self) -> DateTime {
        self.end
    }

    /// Returns the occurrences from one time until another, inclusive, in order. Those that cost too much are absent.
    pub fn occurrences(&self, from: DateTime, until: DateTime, max: usize, work: &mut Work) -> Vec<DateTime> {
        let (from, until) = (from.max(self.start), until.min(self.end));
        let mut found = Vec::new();
        let mut day = from.date();
        while day <= until.date() && *work > 0 {
            *work -= 1;
            let is_due = self.is_month_due(day);
            if is_due && self.matches(day) {
                for time in self.times(day, work) {
                    let at = day.to_datetime(time);
                    if at > until || found.len() >= max {
                        return found;
                    }
                    if at >= from {
                        found.push(at);
                    }
                }
            }
            let last = if is_due { day } else { day.last_of_month() };
            let Ok(next) = last.tomorrow() else { break };
            day = next;
        }
        found
    }

    /// Takes from DTSTART what the rule leaves open.
    fn complete(&mut self) {
        let start = self.start;
        let has_days = !self.year_days.is_empty() || !self.month_days.is_empty() || !self.weekdays.is_empty();
        match self.frequency {
            Frequency::Yearly if !has_days && self.weeks.is_empty() => {
                self.month_days = vec![start.day().into()];
                if self.months.is_empty() {
                    self.months = vec![start.month().into()];
                }
            }
            Frequency::Monthly if !has_days => self.month_days = vec![start.day().into()],
            Frequency::Yearly | Frequency::Weekly if !has_days => {
                self.weekdays = vec![(0, start.date().weekday())];
            }
            _ => {}
        }
        let times = [
            (&mut self.hours, Frequency::Hourly, 24, start.hour()),
            (&mut self.minutes, Frequency::Minutely, 60, start.minute()),
            (&mut self.seconds, Frequency::Secondly, 60, start.second()),
        ];
        for (numbers, each, end, at_start) in times {
            if numbers.is_empty() {
                *numbers = if self.frequency >= each { (0..end).collect() } else { vec![at_start.into()] };
            }
        }
    }

    /// Returns the time of the last of `count` occurrences, or a later time if that occurrence is not needed.
    fn last_of(&self, count: usize, counting: Counting, work: &mut Work) -> Result<DateTime, String> {
        let mut own = COUNTED.min(*work);
        *work -= own;
        let found = self.occurrences(self.start, counting.until, count, &mut own);
        *work += own;
        let is_matched = found.first() == Some(&self.start);
        let last = if is_matched || !counting.includes_start { count } else { count - 1 };
        match (last.checked_sub(1), own) {
            (None, _) => Ok(self.start),
            (Some(index), _) if index < found.len() => Ok(found[index]),
            (_, 0) => Err("its COUNT covers too long a time".to_owned()),
            _ => Ok(DateTime::MAX),
        }
    }

    /// Returns whether the month of a day can have occurrences.
    fn is_month_due(&self, day: Date) -> bool {
        let is_due = self.frequency > Frequency::Monthly || self.periods(day) % self.interval == 0;
        is_due && allows(&self.months, day.month().into(), 13)
    }

    /// Returns whether the rule has occurrences on this day. Of frequencies below a day, the times are tested later.
    fn matches(&self, day: Date) -> bool {
        self.periods(day) % self.interval == 0
            && allows(&self.months, day.month().into(), 13)
            && (self.weekdays.is_empty() || self.is_weekday(day))
            && (self.month_days.is_empty()
                || allows(&self.month_days, day.day().into(), i16::from(day.days_in_month()) + 1))
            && (self.year_days.is_empty()
                || allows(&self.year_days, day.day_of_year(), day.days_in_year() + 1))
            && (self.weeks.is_empty() || self.is_in_weeks(day))
    }

    /// Returns how many years, months, weeks or days a day is after DTSTART.
    fn periods(&self, day: Date) -> i64 {
        let start = self.start.date();
        let years = i64::from(day.year() - start.year());
        match self.frequency {
            Frequency::Yearly => years,
            Frequency::Monthly => years * 12 + i64::from(day.month() - start.month()),
            Frequency::Weekly => {
                (days(start, day) + i64::from(start.weekday().since(self.week_start))).div_euclid(7)
            }
            Frequency::Daily => days(start, day),
            _ => 0,
        }
    }

    fn is_weekday(&self, day: Date) -> bool {
        let weekday = day.weekday();
        let (at, length) = match self.frequency {
            Frequency::Yearly if self.months.is_empty() => (day.day_of_year(), day.days_in_year()),
            Frequency::Yearly | Frequency::Monthly => (day.day().into(), day.days_in_month().into()),
            // A number has no meaning here; some programs write one.
            _ => return self.weekdays.iter().any(|(_, one)| *one == weekday),
        };
        let numbers = [0, (at - 1) / 7 + 1, -((length - at) / 7 + 1)];
        numbers.iter().any(|number| self.weekdays.contains(&(*number, weekday)))
    }

    /// The first week of a year is the first with four of its days.
    fn is_in_weeks(&self, day: Date) -> bool {
        let fourth = day.saturating_add((3 - day.weekday().since(self.week_start)).days());
        let week = (fourth.day_of_year() - 1) / 7 + 1;
        let weeks = week + (fourth.days_in_year() - fourth.day_of_year()) / 7;
        allows(&self.weeks, week, weeks + 1)
    }

    /// Returns the times of the occurrences on a day that matches.
    fn times(&self, day: Date, work: &mut Work) -> Vec<Time> {
        let days = days(self.start.date(), day);
        let mut times = Vec::new();
        for (hour, minute, second) in self.hours.iter().flat_map(|hour| {
            let minutes = self.minutes.iter();
            minutes.flat_map(move |minute| self.seconds.iter().map(move |second| (*hour, *minute, *second)))
        }) {
            if *work == 0 {
                break;
            }
            *work -= 1;
            let hours = days * 24 + i64::from(hour) - i64::from(self.start.hour());
            let minutes = hours * 60 + i64::from(minute) - i64::from(self.start.minute());
            let periods = match self.frequency {
                Frequency::Hourly => hours,
                Frequency::Minutely => minutes,
                Frequency::Secondly => minutes * 60 + i64::from(second) - i64::from(self.start.second()),
                _ => 0,
            };
            if periods % self.interval == 0 {
                times.extend(Time::new(hour as i8, minute as i8, second as i8, 0));
            }
        }
        if !self.positions.is_empty() {
            self.select_positions(day, &mut times, work);
        }
        times
    }

    /// Keeps the times whose position in the year, month, week or day is one of BYSETPOS.
    fn select_positions(&self, day: Date, times: &mut Vec<Time>, work: &mut Work) {
        let (first, length) = match self.frequency {
            Frequency::Yearly => (day.first_of_year(), day.days_in_year()),
            Frequency::Monthly => (day.first_of_month(), day.days_in_month().into()),
            Frequency::Weekly => {
                (day.saturating_sub(i64::from(day.weekday().since(self.week_start)).days()), 7)
            }
            _ => (day, 1),
        };
        *work = work.saturating_sub(length.unsigned_abs().into());
        let matching = (0..length).filter(|number| self.matches(first.saturating_add(number.days())));
        let (before, after): (Vec<i16>, Vec<i16>) =
            matching.partition(|number| first.saturating_add(number.days()) < day);
        let count = times.len();
        let mut position = before.len() * count;
        let end = position + after.len() * count + 1;
        let selects = |number: Option<i16>| number.is_some_and(|number| self.positions.contains(&number));
        times.retain(|_| {
            position += 1;
            selects(position.try_into().ok())
                || selects((end - position).try_into().ok().map(i16::wrapping_neg))
        });
    }
}

impl Frequency {
    fn parse(text: &str) -> Option<Frequency> {
        Some(match text.trim().to_ascii_uppercase().as_str() {
            "YEARLY" => Frequency::Yearly,
            "MONTHLY" => Frequency::Monthly,
            "WEEKLY" => Frequency::Weekly,
            "DAILY" => Frequency::Daily,
            "HOURLY" => Frequency::Hourly,
            "MINUTELY" => Frequency::Minutely,
            "SECONDLY" => Frequency::Secondly,
            _ => return None,
        })
    }
}

/// Returns whether a list is empty or has this number, counted from the begin or, if negative, from the end.
fn allows(list: &[i16], number: i16, end: i16) -> bool {
    list.is_empty() || list.contains(&number) || list.contains(&(number - end))
}

fn days(from: Date, to: Date) -> i64 {
    to.duration_since(from).as_secs() / 86_400
}

/// Returns the last time that an UNTIL includes.
fn last(until: Moment, to_local: &impl Fn(DateTime) -> DateTime) -> DateTime {
    match until {
        Moment::Date(date) => date.at(23, 59, 59, 0),
        Moment::Local(at) => at,
        Moment::Utc(at) => to_local(at),
    }
}

fn store<T>(place: &mut T, value: Option<T>) -> bool {
    value.map(|value| *place = value).is_some()
}

/// Reads a list, sorted and without repetitions. Zero is allowed only where numbers are not counted from the end.
fn numbers(text: &str, least: i16, max: i16) -> Option<Vec<i16>> {
    let is_valid = |number: &i16| (least..=max).contains(number) && (*number != 0 || least == 0);
    let mut numbers = Vec::new();
    for number in text.split(',') {
        numbers.push(number.trim().parse().ok().filter(is_valid)?);
    }
    numbers.sort_unstable();
    numbers.dedup();
    Some(numbers)
}

fn parse_weekdays(text: &str) -> Option<Vec<(i16, Weekday)>> {
    let mut weekdays = Vec::new();
    for part in text.split(',').map(str::trim) {
        let (number, name) = part.split_at_checked(part.len().checked_sub(2)?)?;
        let number = if number.is_empty() { 0 } else { number.parse().ok()? };
        let weekday = (Some(number).filter(|number| (-53..=53).contains(number))?, parse_weekday(name)?);
        if !weekdays.contains(&weekday) {
            weekdays.push(weekday);
        }
    }
    Some(weekdays)
}

fn parse_weekday(text: &str) -> Option<Weekday> {
    Some(match text.trim().to_ascii_uppercase().as_str() {
        "MO" => Weekday::Monday,
        "TU" => Weekday::Tuesday,
        "WE" => Weekday::Wednesday,
        "TH" => Weekday::Thursday,
        "FR" => Weekday::Friday,
        "SA" => Weekday::Saturday,
        "SU" => Weekday::Sunday,
        _ => return None,
    })
}

#[cfg(test)]
mod tests;
