//! Dates, ends and ages after a jump of the clocks.

use v1::CalendarClock;

use super::*;

const DAY: u64 = 86_400_000;
/// After a stop of 30 days that began at log time 0.
const JUMPED: CalendarClock = CalendarClock {
    offset: 29 * DAY as i64,
    caught_up_at: 31 * DAY,
    jumped: 30 * DAY,
    last_jump: 30 * DAY,
    undoable_until: 8 * DAY,
};

#[test]
fn the_history_has_calendar_time_from_level_4_on() {
    for (level, day) in [(3, 1), (4, 30)] {
        let mut shard = at_level(level);

        apply(&mut shard, status(14), 1, JUMPED);

        assert_eq!(alice(&shard).history.changes()[0].at, Timestamp(day * DAY));
    }
}

#[test]
fn a_status_from_before_a_stop_ages_at_twice_the_speed_and_a_later_one_does_not() {
    for (set_on, calendar, ends_on) in [(0, CalendarClock::default(), 8), (1, JUMPED, 15)] {
        let mut shard = at_level(4);
        apply(&mut shard, status(14), set_on, calendar);

        let ended = (1..20).find(|day| {
            shard = Shard::restore(shard.snapshot().chunks(), 10 + day).unwrap();
            apply(&mut shard, Kind::Expire(v1::Expire { upto: day * DAY, term: 0 }), *day, JUMPED);
            alice(&shard).sources.is_empty()
        });

        assert_eq!(ended, Some(ends_on));
    }
}

#[test]
fn an_ended_token_is_deleted_only_by_age() {
    let mut shard = at_level(4);
    apply(&mut shard, token(1, 0, 10), 0, CalendarClock::default());

    let is_kept = [1, 5, 6].map(|day| {
        apply(&mut shard, token(1 + day, 0, 0), day.into(), JUMPED);
        shard.catalogue().credential(&[1], 0).is_some()
    });

    assert_eq!(is_kept, [true, true, false]);
}

#[test]
fn a_token_from_the_wrong_time_keeps_its_lifetime_when_the_calendar_goes_back() {
    let mut shard = at_level(4);
    apply(&mut shard, token(1, 30, 32), 1, JUMPED);
    shard.begin_entry(1, CalendarClock::default());
    assert!(shard.is_behind_calendar(Timestamp(DAY)));

    apply(&mut shard, Kind::Read(v1::Read::default()), 1, CalendarClock::default());

    assert_eq!(shard.catalogue().credential(&[1], 0).unwrap().ends, 3 * DAY);
}

#[test]
fn the_end_of_a_token_needs_one_entry() {
    let mut shard = at_level(4);
    apply(&mut shard, token(1, 0, 2), 0, CalendarClock::default());
    assert_eq!([1, 2].map(|day| shard.is_behind_calendar(Timestamp(day * DAY))), [false, true]);

    apply(&mut shard, Kind::Read(v1::Read::default()), 2, CalendarClock::default());

    assert!(!shard.is_behind_calendar(Timestamp(3 * DAY)));
}

fn at_level(level: u32) -> Shard {
    let mut shard = Shard::default();
    shard.apply(
        Kind::Boot(v1::Boot { node: 1, incarnation: 1, level, ..v1::Boot::default() }),
        at(1),
        Timestamp(0),
    );
    shard
}

/// Applies a command on a day of log time.
fn apply(shard: &mut Shard, command: Kind, day: u64, calendar: CalendarClock) {
    shard.begin_entry(1, calendar);
    shard.apply(command, at(shard.position().entry() + 1), Timestamp(day * DAY));
}

fn status(days: u32) -> Kind {
    let Kind::SetSource(source) = set_source(1, "away") else { unreachable!() };
    Kind::SetSource(v1::SetSource { expires: days * 86_400, keep: 100 * 86_400, ..source })
}

fn token(key: u8, began: u64, ends: u64) -> Kind {
    let kind = v1::PassKind::Token.into();
    let token =
        v1::Pass { kind, key: vec![key].into(), began: began * DAY, ends: ends * DAY, ..Default::default() };
    let changes = vec![::catalogue::change(v1::catalogue_change::Kind::AddPass(token))];
    Kind::ChangeCatalogue(v1::ChangeCatalogue {
        changes,
        repeat_key: vec![key; 16].into(),
        ..Default::default()
    })
}
