//! Reads calendars in the format iCalendar (RFC 5545), and returns when their user is busy.
//!
//! Calendars are written by many programs and edited by hand. What is damaged in one event does not affect the others: the
//! event is passed over, and the reason returned.
//!
//! A published calendar has the events of many years, in any order. It is read in three passes, and each pass has one event in
//! memory at a time.
//!
//! | file | what |
//! |---|---|
//! | `file` | gzip and ZIP |
//! | `component` | encodings, folded lines, components and properties |
//! | `survey` | the first pass: time zones and the user |
//! | `edits` | the second pass: versions of events, and changed occurrences |
//! | `search` | the third pass: the occurrences of each event |
//! | `event` | the properties of events and of published busy times |
//! | `value` | dates, times and durations |
//! | `zone`, `windows_zones` | time zones |
//! | `rule` | recurrence rules |
//! | `timeline` | joins the times of all events |
//! | `user_calendar` | the stored form, and the status during a meeting |
//! | `passed_over` | the reasons for what is passed over |

mod component;
mod edits;
mod event;
mod file;
mod identity;
mod passed_over;
mod rule;
mod search;
mod survey;
mod timeline;
mod user_calendar;
mod value;
mod windows_zones;
mod zone;

use std::collections::BTreeSet;

use edits::Edits;
use event::EventReader;
use file::Packed;
use passed_over::{PassedOver, quote};
use presence::time::Timestamp;
use reasons::Reason;
use search::Search;
use serde::{Deserialize, Serialize};
use survey::Survey;
use timeline::Timeline;
pub use user_calendar::{LastRead, Meeting, UserCalendar};
use zone::{Instant, Zones};

/// The default for the largest file, in bytes, also after decompression.
pub const DEFAULT_MAX_BYTES: usize = 64 << 20;

/// What is wanted of a calendar file, and what is known about its user.
#[derive(Clone, Copy, Debug)]
pub struct BusyQuery<'q> {
    pub from: Timestamp,
    pub until: Timestamp,
    pub max_periods: usize,
    pub max_bytes: usize,
    /// The mail addresses of the user, whose declined events are left out.
    pub owner: &'q [String],
    /// The addresses of the user's account. Without `owner` they count, and an address is guessed if the file has none of them.
    pub account: &'q [String],
    /// The zone of whole days and of times without one, unless the file declares a zone. If it is empty, the zone is guessed.
    pub time_zone: &'q str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusyTimes {
    /// In order and without overlaps. A period is whole also if it begins or ends outside of the query. Periods that follow each
    /// other are one if they have the same kind and summary.
    pub busy: Vec<Busy>,
    /// The time from which the calendar has more periods than `busy`.
    pub cut_at: Option<Timestamp>,
    /// The file ends within an entry, or before its first event, as after an interrupted transfer.
    pub is_cut_off: bool,
    pub guessed: Guessed,
    /// With the reasons, in at most 10 lines.
    pub passed_over: Vec<String>,
    /// Those of `passed_over` that have codes.
    pub clauses: Vec<Reason>,
}

/// What neither the file nor the user has stated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Guessed {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Only if a period depends on the zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

/// A period in which the user of the calendar is busy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Busy {
    pub from: Timestamp,
    pub until: Timestamp,
    pub kind: EventKind,
    /// Of the event, if it is not private. At most 200 characters.
    pub summary: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    Meeting,
    /// Out of office.
    Away,
}

/// The whole file is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum BadCalendar {
    /// With the limit.
    TooLarge(usize),
    Compressed(String),
    NotCalendar,
    CutOff,
}

impl BadCalendar {
    pub fn reason(&self) -> Reason {
        match self {
            BadCalendar::TooLarge(value) => format!("the calendar is larger than the limit of {} (limits.calendar), which also counts after decompression: export a shorter time", size(*value)).into(),
            BadCalendar::Compressed(value) => format!("the compressed calendar cannot be unpacked ({value}): use the .ics file itself").into(),
            BadCalendar::NotCalendar => reasons::no_calendar(),
            BadCalendar::CutOff => "the server's answer ends in the middle of the calendar".into(),
        }
    }
}

impl BusyQuery<'_> {
    /// Reads a file, which may be compressed by gzip or in a ZIP archive.
    pub fn read(&self, file: &[u8]) -> Result<BusyTimes, BadCalendar> {
        let known = if self.owner.is_empty() { self.account } else { self.owner };
        let mut owner: Vec<_> = known.iter().map(|address| mail_address(address)).collect();
        let mut passed_over = PassedOver::default();
        let mut file = Packed::open(file, self.max_bytes, &owner, &mut passed_over)?;

        let mut survey = Survey::of(&mut file, &owner)?;
        let guessed_owner = survey.guess_owner().filter(|_| self.owner.is_empty());
        owner.extend(guessed_owner.clone());
        if !self.owner.is_empty() && survey.lacks_user() {
            passed_over.note("no meeting has an address of `owner`, so declined meetings count too");
        }
        if self.owner.is_empty() && guessed_owner.is_none() && survey.lacks_user() {
            passed_over.note_coded(reasons::calendar_owner());
        }
        if survey.is_cancellation {
            passed_over
                .note("METHOD:CANCEL is passed over: events without STATUS:CANCELLED count as meetings");
        }
        let mut zones = Zones::new(std::mem::take(&mut survey.definitions));
        let guessed_zone = self.choose_zone(&survey, &mut zones, &mut passed_over);

        let mut reader = EventReader { zones, passed_over, owner, private: BTreeSet::new() };
        let edits = Edits::of(&mut file, survey.identities, &mut reader)?;

        let [from, until] = [self.from.0 / 1000, self.until.0.div_ceil(1000)].map(to_instant);
        let mut search = Search::new(reader, &edits, Timeline::new(from, until));
        component::read_components(&mut file, &event::PROPERTIES, &mut |component| search.add(&component))?;

        let guessed = Guessed {
            owner: guessed_owner,
            time_zone: guessed_zone.filter(|_| search.has_used_default_zone),
        };
        Ok(self.finish(search, guessed))
    }

    /// Sets the zone of whole days and of times without one. Returns its name if it is guessed: Exchange and Nextcloud declare no
    /// zone, so the zone that most events name is taken, or else UTC.
    fn choose_zone(
        &self,
        survey: &Survey,
        zones: &mut Zones,
        passed_over: &mut PassedOver,
    ) -> Option<String> {
        let own = self.time_zone.trim();
        let has_own = !own.is_empty() && zones.set_default(own);
        if !own.is_empty() && !has_own {
            passed_over.note(unknown_zone(own));
        }
        match survey.declared_zone.as_deref() {
            Some(declared) if zones.set_default(declared) => {
                if has_own && !declared.eq_ignore_ascii_case(own) {
                    let declared = quote(declared);
                    passed_over.note(format_args!(
                        "`time_zone` is passed over, because the file declares {declared}"
                    ));
                }
                return None;
            }
            Some(declared) => {
                passed_over.note(format_args!("the X-WR-TIMEZONE {} is unknown", quote(declared)))
            }
            None => {}
        }
        (!has_own)
            .then(|| survey.usual_zone().filter(|usual| zones.set_default(usual)).unwrap_or("UTC".into()))
    }

    fn finish(&self, search: Search<'_>, guessed: Guessed) -> BusyTimes {
        let (mut passed_over, until) = (search.reader.passed_over, search.timeline.until());
        let (periods, cut_at) = search.timeline.finish(self.max_periods);
        if let Some((at, line)) = search.exhausted.filter(|(at, _)| *at < cut_at.unwrap_or(until)) {
            let at = to_timestamp(at).date();
            passed_over
                .add(line, format_args!("this event is repeated too often, and is passed over after {at}"));
        }
        let busy = periods.into_iter().map(|period| Busy {
            from: to_timestamp(period.from),
            until: to_timestamp(period.until),
            kind: period.appearance.kind,
            summary: period.appearance.summary.as_deref().map(str::to_owned),
        });
        BusyTimes {
            busy: busy.filter(|busy| busy.from < self.until && busy.until > self.from).collect(),
            cut_at: cut_at.map(to_timestamp),
            is_cut_off: search.is_cut_off,
            guessed,
            clauses: std::mem::take(&mut passed_over.clauses),
            passed_over: passed_over.into_lines(),
        }
    }
}

/// Returns the address in `Ann Lee <ann@example.com>` or `mailto:ann@example.com`, in lower case.
fn mail_address(text: &str) -> String {
    let address = text.rsplit(['<', ':']).next().unwrap_or(text);
    address.trim().trim_end_matches('>').to_lowercase()
}

fn unknown_zone(name: &str) -> String {
    format!(
        "the `time_zone` {} is passed over, because it is unknown; write a name such as Europe/Berlin",
        quote(name)
    )
}

fn size(bytes: usize) -> String {
    match bytes.is_multiple_of(1 << 20) {
        true => format!("{} MiB", bytes >> 20),
        false => format!("{bytes} bytes"),
    }
}

/// Seconds of a time that a caller passes, within the years of the calendar.
fn to_instant(seconds: u64) -> Instant {
    const YEAR_9900: Instant = 250_246_281_600;
    Instant::try_from(seconds).map_or(YEAR_9900, |seconds| seconds.min(YEAR_9900))
}

fn to_timestamp(instant: Instant) -> Timestamp {
    Timestamp(u64::try_from(instant).unwrap_or(0).saturating_mul(1000))
}
