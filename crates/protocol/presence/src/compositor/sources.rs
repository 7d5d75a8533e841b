//! The documents that are composed, newest first, and the source of the used status.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{Contribution, SourceOrigin};
use crate::document_summary::{Statement, chosen};
use crate::format::markup::Namespace;
use crate::format::page::Page;
use crate::format::pidf::{Document, DocumentLimits, Note, Part};
use crate::format::schema::write_extension;
use crate::queue_agent::QueueAgent;
use crate::status::Status;

/// A contribution that was parsed.
pub struct Read<'a> {
    contribution: Contribution<'a>,
    document: Document<'a>,
    /// The status that a person chose, if any.
    choice: Option<Status>,
}

/// Parses the contributions and orders them, the newest first. The last choice of a person replaces the earlier ones, and what a
/// calendar reported before.
pub fn read<'a>(contributions: &[Contribution<'a>], limits: &DocumentLimits) -> Vec<Read<'a>> {
    let mut order: Vec<&Contribution<'a>> = contributions.iter().collect();
    // The document is the last criterion, in case two sources have the same scope.
    order.sort_by_key(|one| (Reverse(one.newest), one.scope, one.document));
    let read = |one: &&Contribution<'a>| {
        let document = Document::parse(one.document, limits).ok()?;
        let choice = if one.origin == SourceOrigin::Person { chosen(&document) } else { None };
        Some(Read { contribution: **one, document, choice })
    };
    let mut has_chosen = false;
    let counts = |one: &Read| match one.choice {
        Some(_) => !std::mem::replace(&mut has_chosen, true),
        None => !has_chosen || one.contribution.origin != SourceOrigin::Calendar,
    };
    order.iter().filter_map(read).filter(counts).collect()
}

pub struct Sources<'s> {
    newest_first: Vec<Source<'s>>,
    /// The last choice of the person, unless it is `Available`.
    choice: Option<(Status, usize)>,
    decisive: Option<(Status, usize)>,
}

pub struct Source<'s> {
    pub scope: &'s str,
    pub contribution: Contribution<'s>,
    pub document: &'s Document<'s>,
    pub statement: Statement<'s>,
    /// The person chose `Available`, which says nothing about their phones.
    pub lifts_choice: bool,
    /// Its index among the sources, ordered by scope.
    place: usize,
}

/// A part of a source's document, with its id in the composed one.
pub struct Placed<P> {
    pub part: P,
    pub source: usize,
    pub id: String,
}

impl<'s> Sources<'s> {
    pub fn of(documents: &'s [Read<'s>]) -> Sources<'s> {
        let mut newest_first: Vec<_> = documents
            .iter()
            .map(|Read { contribution, document, choice }| Source {
                scope: contribution.scope,
                contribution: *contribution,
                document,
                statement: Statement::of(document),
                lifts_choice: *choice == Some(Status::Available),
                place: 0,
            })
            .collect();
        let mut by_scope: Vec<usize> = (0..newest_first.len()).collect();
        by_scope.sort_by_key(|&source| newest_first[source].scope);
        for (place, source) in by_scope.into_iter().enumerate() {
            newest_first[source].place = place;
        }
        let choice = documents.iter().enumerate().find_map(|(at, source)| Some((source.choice?, at)));
        let choice = choice.filter(|(status, _)| *status != Status::Available);
        let sources = Sources { newest_first, choice, decisive: None };
        Sources { decisive: sources.decide(|_| true), ..sources }
    }

    /// Returns the status that presence shows and the newest source that has it. It is `Unreachable` only if that was
    /// chosen, and never `Available`.
    pub fn decisive(&self) -> Option<(Status, usize)> {
        self.decisive
    }

    /// Returns the status of the lamp, with its source. A lamp cannot show do not disturb, so that status does not hide a call.
    pub fn for_lamp(&self) -> Option<(Status, usize)> {
        self.decide(|(status, _)| *status != Status::DoNotDisturb)
    }

    /// Returns the status whose forwards apply. A call or a meeting does not suspend the forwards of "away".
    pub fn for_calls(&self) -> Option<Status> {
        self.decide(|stated| !stated.0.is_activity() || Some(*stated) == self.choice)
            .map(|(status, _)| status)
    }

    /// Decides between the statuses that count, each with its source: do not disturb and calls come first, then the choice of the
    /// person, then the status with the highest precedence.
    fn decide(&self, counts: impl Fn(&(Status, usize)) -> bool) -> Option<(Status, usize)> {
        let stated = self.newest_first.iter().enumerate();
        let strongest =
            stated.filter_map(|(at, source)| Some((source.statement.status?, at))).filter(&counts).min();
        strongest
            .filter(|(status, _)| *status <= Status::OnThePhone)
            .or(self.choice.filter(&counts))
            .or(strongest)
    }

    pub fn get(&self, source: usize) -> &Source<'s> {
        &self.newest_first[source]
    }

    /// Iterates over parts of all documents, the newest first, each with its source.
    pub fn each<T, I: Iterator<Item = T>>(
        &self,
        look: impl Fn(&'s Document<'s>) -> I,
    ) -> impl Iterator<Item = (usize, T)> {
        let sources = self.newest_first.iter().enumerate();
        sources.flat_map(move |(at, source)| look(source.document).map(move |thing| (at, thing)))
    }

    /// Assigns ids in the order of the scopes, so that they do not change when another source publishes.
    pub fn place<P>(
        &self,
        parts: impl Iterator<Item = (usize, P)>,
        page: &mut Page,
        letter: char,
        original: impl Fn(&P) -> Option<Cow<'s, str>>,
    ) -> Vec<Placed<P>> {
        let mut placed: Vec<_> =
            parts.map(|(source, part)| Placed { part, source, id: String::new() }).collect();
        placed.sort_by_key(|one| self.newest_first[one.source].place);
        for one in &mut placed {
            let scope = self.newest_first[one.source].scope;
            one.id = page.ids.assign(letter, scope, &original(&one.part).unwrap_or_default());
        }
        placed
    }

    /// Returns the devices with their URNs; of several with the same one the newest.
    pub fn devices(&self, page: &mut Page) -> Vec<Placed<(Part<'s>, Cow<'s, str>)>> {
        let mut seen = BTreeSet::new();
        let devices = self.each(|document| document.devices());
        let named = devices.filter_map(|(source, part)| Some((source, (part, part.device_id()?))));
        let chosen = named.filter(|(_, (_, urn))| seen.insert(urn.clone()));
        let mut placed = self.place(chosen, page, 'd', |(part, _)| part.id());
        placed.sort_by_key(|device| device.source);
        placed
    }

    /// Iterates over the notes of the presentity, without duplicates.
    pub fn notes(&self) -> impl Iterator<Item = Note<'s>> {
        let mut seen = BTreeSet::new();
        self.each(|document| document.notes())
            .map(|(_, note)| note)
            .filter(move |note| seen.insert(note.clone()))
    }

    pub fn write_notes(&self, page: &mut Page) {
        for note in self.notes() {
            if !page.is_full() {
                note.write(page, Namespace::Pidf);
                page.markup("\n");
            }
        }
    }

    /// Writes the other elements of the documents, equal ones once.
    pub fn write_extensions(&self, page: &mut Page) {
        let (mut seen, mut copied) = (BTreeSet::new(), BTreeSet::new());
        for (source, extension) in self.each(|document| document.extensions()) {
            // Only a PBX reports agents. Otherwise a phone could hide its pause, or claim a log-in.
            let origin = self.get(source).contribution.origin;
            if QueueAgent::is_element(extension)
                && !matches!(origin, SourceOrigin::Pbx | SourceOrigin::Composed)
            {
                continue;
            }
            // Equal text in one document has equal copies.
            if !copied.insert((source, extension.raw())) {
                continue;
            }
            let start = page.mark();
            if !write_extension(page, extension, Namespace::Pidf) {
                continue;
            }
            match seen.insert(page.since(start).to_owned()) {
                true => page.markup("\n"),
                false => page.back_to(start),
            }
        }
    }
}
