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
}

/// A set of names.
#[derive(Clone, Copy, Default)]
pub(crate) struct Names(u64);

/// The capacity for the lines of most messages.
const TYPICAL: usize = 20;

impl Lines {
    pub fn new() -> Lines {
        Lines { all: Vec::with_capacity(TYPICAL), present: Names::default(), repeated: Names::default() }
    }

    #[inline]
    pub fn push(&mut self, line: Line) {
        if self.present.holds(line.name) {
            self.repeated.insert(line.name);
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

    /// Iterates over the lines of one name. Without such a line there is no search.
    pub fn of(&self, name: Name) -> impl Iterator<Item = &Line> {
        let all = if self.present.holds(name) { &self.all[..] } else { &[] };
        all.iter().filter(move |line| line.name == name)
    }

    pub fn first(&self, name: Name) -> Option<&Line> {
        self.of(name).next()
    }

    /// Returns whether several lines have this name.
    pub fn repeats(&self, name: Name) -> bool {
        self.repeated.holds(name)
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
