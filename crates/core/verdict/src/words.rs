//! Parts of the sentences of findings.

use std::collections::BTreeSet;
use std::time::Duration;

/// Returns the names sorted, each once.
pub fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    Vec::from_iter(BTreeSet::from_iter(names)).join(", ")
}

/// Returns, for example, `Seen by managers a, b.`
pub fn seen_by<'a>(role: &str, names: impl Iterator<Item = &'a str>) -> String {
    let names = BTreeSet::from_iter(names);
    let plural = if names.len() > 1 { "s" } else { "" };
    format!("Seen by {role}{plural} {}.", list(names.into_iter()))
}

/// Returns the first names, for example `a, b, c and 7 more`.
pub fn some<'a>(names: impl Iterator<Item = &'a str>) -> String {
    const MAX_NAMES: usize = 3;
    let all = BTreeSet::from_iter(names);
    let first = list(all.iter().copied().take(MAX_NAMES));
    if all.len() > MAX_NAMES { format!("{first} and {} more", all.len() - MAX_NAMES) } else { first }
}

/// Returns, for example, `the system group and groups 1, 2`.
pub fn groups(groups: &[u32]) -> String {
    let numbers: Vec<_> = groups.iter().filter(|group| **group != 0).map(u32::to_string).collect();
    let numbered = match &numbers[..] {
        [] => return "the system group".to_owned(),
        [number] => format!("group {number}"),
        numbers => format!("groups {}", numbers.join(", ")),
    };
    if groups.contains(&0) { format!("the system group and {numbered}") } else { numbered }
}

/// Returns, for example, ` for 5 minutes`. A short time is left out, so that all managers describe a new fault in the same words.
pub fn lasting(time: Duration) -> String {
    if time < Duration::from_secs(60) || time == Duration::MAX {
        return String::new();
    }
    format!(" for {}", rounded_duration(time))
}

/// Writes a duration in the largest unit that gives at least 2.
pub fn rounded_duration(time: Duration) -> String {
    let milliseconds = time.as_millis();
    let units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes")];
    let fitting = units.into_iter().find(|(length, _)| milliseconds >= length * 19 / 10);
    let (length, unit) = fitting.unwrap_or((1_000, "seconds"));
    format!("{} {unit}", (milliseconds + length / 2) / length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_observers_have_their_role_in_the_plural() {
        assert_eq!(seen_by("manager", ["a", "a"].into_iter()), "Seen by manager a.");
        assert_eq!(seen_by("manager", ["b", "a"].into_iter()), "Seen by managers a, b.");
    }
}
