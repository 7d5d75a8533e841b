//! Selects changes.

use crate::{Gap, SourceChange, day_of};

/// Which changes are read.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub who: Who,
    pub span: TimeSpan,
    /// Only the changes of this part of a log.
    pub log: Option<Gap>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Who {
    Everybody,
    Presentity(Box<str>),
    /// The presentities of these domains, in lower case.
    Domains(Vec<String>),
}

/// Milliseconds since 1970, from `from` to before `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSpan {
    pub from: u64,
    pub to: u64,
}

impl Query {
    pub fn new(who: Who, span: TimeSpan) -> Query {
        Query { who, span, log: None }
    }

    pub fn of_everything() -> Query {
        Query::new(Who::Everybody, TimeSpan::ALWAYS)
    }

    pub fn of_nothing() -> Query {
        Query::new(Who::Everybody, TimeSpan { from: 0, to: 0 })
    }

    /// Selects the changes that another manager lacks.
    pub fn of_gap(gap: Gap) -> Query {
        let span = TimeSpan { from: u64::from(gap.day).saturating_mul(crate::DAY), ..TimeSpan::ALWAYS };
        Query { who: Who::Everybody, span, log: Some(gap) }
    }

    pub fn admits(&self, change: &SourceChange) -> bool {
        let is_of = match &self.who {
            Who::Everybody => true,
            Who::Presentity(key) => *key == change.presentity,
            Who::Domains(domains) => {
                let domain = change.presentity.rsplit_once('@').map_or("", |(_, domain)| domain);
                domains.iter().any(|served| served == domain)
            }
        };
        is_of && self.span.contains(change.at) && self.log.is_none_or(|gap| gap.contains(change))
    }

    /// Returns the only presentity that is read, if there is one.
    pub fn presentity(&self) -> Option<&str> {
        match &self.who {
            Who::Presentity(key) => Some(key),
            _ => None,
        }
    }
}

impl TimeSpan {
    pub const ALWAYS: TimeSpan = TimeSpan { from: 0, to: u64::MAX };

    pub fn contains(self, at: u64) -> bool {
        self.from <= at && at < self.to
    }

    /// Returns the part up to about `now`, and the rest. Only wrong clocks give a change a date in the rest.
    pub fn past_and_future(self, now: u64) -> [TimeSpan; 2] {
        // The times of groups may differ by seconds.
        let border = now.saturating_add(60_000);
        [TimeSpan { to: self.to.min(border), ..self }, TimeSpan { from: self.from.max(border), ..self }]
    }

    /// Returns whether a day has times of this span.
    pub fn touches(self, day: u32) -> bool {
        self.from < self.to && day_of(self.from) <= day && day <= day_of(self.to - 1)
    }
}

impl Gap {
    fn contains(self, change: &SourceChange) -> bool {
        self.group == change.group && self.after < change.position && change.position <= self.upto
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ChangeKind, DAY};

    fn change(presentity: &str, at: u64, position: u64) -> SourceChange {
        let (presentity, source, kind) = (presentity.into(), "portal".into(), ChangeKind::Removed);
        SourceChange { presentity, at, group: 1, position, source, kind }
    }

    #[test]
    fn a_domain_is_compared_as_a_whole() {
        let query = Query::new(Who::Domains(vec!["lab.test".into()]), TimeSpan::ALWAYS);

        assert!(query.admits(&change("alice@lab.test", 0, 1)));
        assert!(!query.admits(&change("alice@sub.lab.test", 0, 1)));
        assert!(!query.admits(&change("lab.test", 0, 1)));
    }

    #[test]
    fn the_end_of_a_span_is_exclusive() {
        let span = TimeSpan { from: DAY, to: 3 * DAY };

        assert_eq!([0, DAY, 3 * DAY - 1, 3 * DAY].map(|at| span.contains(at)), [false, true, true, false]);
        assert_eq!([0, 1, 2, 3].map(|day| span.touches(day)), [false, true, true, false]);
        assert!(!TimeSpan { from: 5, to: 5 }.touches(0));
    }

    #[test]
    fn a_gap_is_exclusive_at_its_begin() {
        let query = Query::of_gap(Gap { group: 1, after: 10, upto: 20, day: 1 });

        let admits = |at, position| query.admits(&change("alice@lab.test", at, position));
        assert_eq!([10, 11, 20, 21].map(|position| admits(DAY, position)), [false, true, true, false]);
        assert!(!admits(DAY - 1, 11));
    }
}
