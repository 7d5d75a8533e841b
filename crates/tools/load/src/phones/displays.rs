//! What each watcher displays, beside what it should display. This is the check that lamps and statuses follow their changes.

use std::collections::HashMap;
use std::time::Instant;

use crate::job::Subject;
use crate::tally::Tally;

/// The displays of all watchers, by the call or publication that they follow.
#[derive(Debug, Default)]
pub struct Displays {
    topics: HashMap<Subject, Topic>,
}

#[derive(Clone, Copy, Debug)]
pub struct DisplayId {
    pub subject: Subject,
    index: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// No call, or no status of this run.
    #[default]
    Idle,
    Ringing,
    InCall,
    /// The status with this serial number.
    Status(u32),
    /// The key has no subscription, or its first NOTIFY has not arrived. No change waits for such a key.
    Dark,
}

#[derive(Debug, Default)]
struct Topic {
    expected: State,
    displays: Vec<State>,
    change: Option<Change>,
}

/// A change that is on its way to the displays.
#[derive(Debug)]
struct Change {
    previous: State,
    since: Instant,
    /// The displays that do not show it yet.
    behind: usize,
}

impl Displays {
    pub fn add(&mut self, subject: Subject) -> DisplayId {
        let displays = &mut self.topics.entry(subject).or_default().displays;
        displays.push(State::Idle);
        DisplayId { subject, index: displays.len() - 1 }
    }

    /// Begins a change. Its latency counts from `since`.
    pub fn expect(&mut self, subject: Subject, state: State, since: Instant) {
        let topic = self.topics.entry(subject).or_default();
        let previous = std::mem::replace(&mut topic.expected, state);
        topic.change = Some(Change { previous, since, behind: topic.behind() });
    }

    /// Records the state that a NOTIFY has brought.
    pub fn show(&mut self, display: DisplayId, state: State, tally: &mut Tally, now: Instant) {
        let topic = self.topics.get_mut(&display.subject).expect("`add` has created the topic");
        let before = std::mem::replace(&mut topic.displays[display.index], state);
        match (before.is_behind(topic.expected), state.is_behind(topic.expected), &mut topic.change) {
            (true, false, Some(change)) => {
                change.behind -= 1;
                if state != State::Dark {
                    tally.to_display.record(now - change.since);
                }
            }
            (false, true, change) => {
                // The first state of a key may be that before a change which is still on its way.
                tally.wrong_states += u64::from(before != State::Dark || change.is_none());
                change.iter_mut().for_each(|change| change.behind += 1);
            }
            _ => {}
        }
    }

    /// Returns how many displays lack the current change.
    pub fn awaited(&self, subject: Subject) -> usize {
        self.topics.get(&subject).and_then(|topic| topic.change.as_ref()).map_or(0, |change| change.behind)
    }

    /// Ends a change that the server has accepted.
    pub fn settle(&mut self, subject: Subject) {
        self.topics.entry(subject).and_modify(|topic| topic.change = None);
    }

    /// Ends a change that the server has not accepted, so the state before it is expected again.
    pub fn revert(&mut self, subject: Subject) {
        if let Some(topic) = self.topics.get_mut(&subject)
            && let Some(change) = topic.change.take()
        {
            topic.expected = change.previous;
        }
    }

    /// Returns how many displays do not show the last accepted state.
    pub fn outdated(&self) -> usize {
        self.topics.keys().map(|subject| self.outdated_states(*subject).count()).sum()
    }

    /// Returns what each outdated display of a subject shows, and what it should show.
    pub fn outdated_states(&self, subject: Subject) -> impl Iterator<Item = (State, State)> {
        let topic = self.topics.get(&subject).into_iter();
        let states = topic.flat_map(|topic| topic.displays.iter().map(|state| (*state, topic.expected)));
        states.filter(|(shown, expected)| shown != expected)
    }

    /// Returns how many displays of a subject are dark.
    pub fn dark(&self, subject: Subject) -> usize {
        self.outdated_states(subject).filter(|(shown, _)| *shown == State::Dark).count()
    }
}

impl State {
    fn is_behind(self, expected: State) -> bool {
        self != expected && self != State::Dark
    }
}

impl Topic {
    fn behind(&self) -> usize {
        self.displays.iter().filter(|state| state.is_behind(self.expected)).count()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::job::PhoneId;

    const CALL: Subject = Subject::Call(PhoneId(0));

    #[test]
    fn a_repeated_state_counts_once_for_its_display() {
        let (mut displays, mut tally, start) = (Displays::default(), Tally::default(), Instant::now());
        let [first, _second] = [displays.add(CALL), displays.add(CALL)];
        displays.expect(CALL, State::Ringing, start);

        displays.show(first, State::Ringing, &mut tally, start + Duration::from_millis(7));
        displays.show(first, State::Ringing, &mut tally, start + Duration::from_millis(9));

        assert_eq!(displays.awaited(CALL), 1);
        assert_eq!(tally.to_display.count(), 1);
        assert_eq!(tally.to_display.quantile(1.0), Some(Duration::from_millis(7)));
    }

    #[test]
    fn a_display_that_falls_back_is_wrong_and_awaited_again() {
        let (mut displays, mut tally, now) = (Displays::default(), Tally::default(), Instant::now());
        let lamp = displays.add(CALL);
        displays.expect(CALL, State::InCall, now);
        displays.show(lamp, State::InCall, &mut tally, now);

        displays.show(lamp, State::Ringing, &mut tally, now);

        assert_eq!((tally.wrong_states, displays.awaited(CALL), displays.outdated()), (1, 1, 1));
    }

    #[test]
    fn a_dark_key_is_outdated_but_delays_no_change_and_has_no_latency() {
        let (mut displays, mut tally, now) = (Displays::default(), Tally::default(), Instant::now());
        let lamp = displays.add(CALL);
        displays.expect(CALL, State::InCall, now);

        displays.show(lamp, State::Dark, &mut tally, now);
        assert_eq!((displays.awaited(CALL), displays.outdated(), displays.dark(CALL)), (0, 1, 1));

        displays.show(lamp, State::InCall, &mut tally, now);
        assert_eq!((displays.outdated(), tally.to_display.count(), tally.wrong_states), (0, 0, 0));
    }

    #[test]
    fn a_refused_change_leaves_no_display_outdated() {
        let mut displays = Displays::default();
        displays.add(CALL);
        displays.expect(CALL, State::Ringing, Instant::now());

        displays.revert(CALL);

        assert_eq!(displays.outdated(), 0);
    }
}
