//! The header lines of one message in order, with the sets of names that occur once and several times, which answer
//! most queries.

use crate::header::Name;

/// One header line. The spans are relative to the start of the message.
pub(crate) struct Line {
    pub name: Name,
    /// From the name's first byte to the end of the line's CRLF.
    pub whole: Span,
    pub name_end: u32,
    pub value: Span,
}

pub(crate) struct Lines {
    all: Vec<Line>,
    present: Names,
    repeated: Names,
    /// By name: the place of its first line in `all`, or 255 for a later place.
    first_places: [u8; NAMES],
}

/// A set of names.
#[derive(Clone, Copy, Default)]
pub(crate) struct Names(u64);

/// The capacity for the lines of most messages.
const TYPICAL: usize = 20;
const NAMES: usize = Name::Other as usize + 1;

impl Lines {
    pub fn new() -> Lines {
        Lines {
            all: Vec::with_capacity(TYPICAL),
            present: Names::default(),
            repeated: Names::default(),
            first_places: [0; NAMES],
        }
    }

    #[inline]
    pub fn push(&mut self, line: Line) {
        if self.present.holds(line.name) {
            self.repeated.insert(line.name);
        } else {
            self.first_places[line.name as usize] = u8::try_from(self.all.len()).unwrap_or(u8::MAX);
        }
        self.present.insert(line.name);
        self.all.push(line);
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn iter(&self) -> std::slice::Iter<'_, Line> {
        self.all.iter()
    }

    /// Iterates over the lines of one name. Only a repeated name needs a search.
    pub fn of(&self, name: Name) -> impl Iterator<Item = &Line> {
        let first = self.place_of_first(name).unwrap_or(self.all.len());
        let end = if self.repeats(name) { self.all.len() } else { first + 1 };
        let candidates = self.all.get(first..end).unwrap_or_default();
        candidates.iter().filter(move |line| line.name == name)
    }

    pub fn first(&self, name: Name) -> Option<&Line> {
        self.all.get(self.place_of_first(name)?)
    }

    /// Returns whether several lines have this name.
    pub fn repeats(&self, name: Name) -> bool {
        self.repeated.holds(name)
    }

    fn place_of_first(&self, name: Name) -> Option<usize> {
        if !self.present.holds(name) {
            return None;
        }
        let from = usize::from(self.first_places[name as usize]);
        let skipped = self.all[from..].iter().position(|line| line.name == name)?;
        Some(from + skipped)
    }
}

impl Names {
    pub fn insert(&mut self, name: Name) {
        self.0 |= 1 << name as u8;
    }

    pub fn holds(self, name: Name) -> bool {
        self.0 & (1 << name as u8) != 0
    }
}

// Every name needs a bit.
const _: () = assert!((Name::Other as u8) < 64);

#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub start: u32,
    pub end: u32,
}

impl Span {
    pub fn of(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start as usize..self.end as usize]
    }

    pub fn new(start: usize, end: usize) -> Span {
        // Cannot truncate, because a message is cut to `LONGEST` first.
        Span { start: start as u32, end: end as u32 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_name_are_found_at_any_place() {
        for others in [0, 1, 253, 254, 255, 300] {
            let mut lines = Lines::new();
            let names = std::iter::repeat_n(Name::Other, others).chain([Name::Via, Name::To, Name::Via]);
            for (place, name) in names.enumerate() {
                let span = Span::new(place, place);
                lines.push(Line { name, whole: span, name_end: 0, value: span });
            }

            let places = |name| lines.of(name).map(|line| line.whole.start as usize).collect::<Vec<_>>();

            assert_eq!(places(Name::Via), [others, others + 2]);
            assert_eq!(places(Name::To), [others + 1]);
            assert!(places(Name::From).is_empty());
        }
    }
}
