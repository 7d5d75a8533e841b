//! Composes the person: the activities come from the source with the used status, everything else from the newest source.

use std::collections::{BTreeMap, BTreeSet};

use super::sources::{Source, Sources};
use super::summary::Summary;
use crate::document_summary;
use crate::format::markup::{Namespace, Node};
use crate::format::page::Page;
use crate::format::pidf::{Note, Part};
use crate::format::schema::write_extension;
use crate::status::Status;

/// Returns the id of the person in the newest source that has one; `None` if there is no person.
pub fn id(sources: &Sources, page: &mut Page) -> Option<String> {
    match sources.each(|document| document.persons()).next() {
        Some((source, newest)) => {
            Some(page.ids.assign('p', sources.get(source).scope, &newest.id().unwrap_or_default()))
        }
        None => sources.decisive().map(|_| page.ids.assign('p', "", "person")),
    }
}

pub fn write(sources: &Sources, page: &mut Page, summary: &mut Summary, id: &str) {
    let start = page.mark();
    page.open_with_id(Namespace::DataModel, "person", id);
    let inside = page.mark();

    // Activities are written first, so that a full page contains the status.
    let note = match sources.decisive() {
        Some((status, source)) => write_status(status, sources.get(source), page, summary),
        None => {
            write_newest(sources, page, summary, is_activities);
            None
        }
    };
    write_newest(sources, page, summary, |element| {
        !is_activities(element) && element.namespace() != Namespace::Vedette
    });
    write_notes(sources, note, page, summary);
    let mut timestamps = sources.each(|document| document.persons().filter_map(Part::timestamp));
    if let Some((_, timestamp)) = timestamps.next() {
        page.simple(Namespace::DataModel, "timestamp", &timestamp);
    }
    if page.since(inside).is_empty() {
        page.back_to(start);
        return;
    }
    page.close(Namespace::DataModel, "person");
    page.markup("\n");
}

/// Writes the activities of the source with the used status. If it has no RPID activities, or if they would mean another
/// status together with the services of the other sources, writes those of the status table, with the source's note. Also
/// writes the name of the status if RPID cannot express it, and for programs.
fn write_status(
    status: Status,
    source: &Source,
    page: &mut Page,
    summary: &mut Summary,
) -> Option<Note<'static>> {
    let own = &source.statement.activities;
    let mut note = None;
    if !page.is_full() && document_summary::of_activities(own, summary.basic()) == Some(status) {
        for &element in own {
            write_extension(page, element, Namespace::DataModel);
            summary.add_activities(element);
        }
    } else {
        let comment = source.statement.comment.as_deref();
        status.write_activities(page, comment);
        summary.add_activity(status.activity());
        note = status.note(comment).map(|text| Note { text: text.into(), language: None });
    }
    status.write_name(page);
    note
}

/// Writes the requested elements of the person, each from the newest source that has it. Elements that explain the status
/// come only from the source of the status.
fn write_newest(sources: &Sources, page: &mut Page, summary: &mut Summary, is_asked_for: fn(&Node) -> bool) {
    let elements = || sources.each(|document| document.persons().flat_map(Part::extensions));
    let decisive = sources.decisive().map(|(_, source)| source);
    let of_decisive = elements().filter(|(source, _)| Some(*source) == decisive);
    let unknown = of_decisive.filter(|(_, element)| element.namespace() == Namespace::Foreign);
    let mut winners: BTreeMap<_, _> =
        unknown.map(|(source, element)| (element.expanded_name(), source)).collect();
    let counts = |(source, element): &(usize, Node)| {
        is_asked_for(element)
            && !(is_activities(element) && sources.get(*source).statement.activities.is_empty())
    };
    for (source, element) in elements().filter(counts) {
        // An element that the schema refuses does not replace an older valid one, such as an empty <mood/>.
        let won = winners.get(&element.expanded_name()).is_none_or(|&winner| winner == source);
        if won && write_extension(page, element, Namespace::DataModel) {
            winners.insert(element.expanded_name(), source);
            summary.add_activities(element);
        }
    }
}

/// Writes the notes of the person without duplicates: that of the status, those of its source, then those of the
/// newest.
fn write_notes(sources: &Sources, note: Option<Note>, page: &mut Page, summary: &mut Summary) {
    let all = || sources.each(|document| document.persons().flat_map(Part::notes));
    let decisive = sources.decisive().map(|(_, source)| source);
    let of_decisive = all().filter(|(source, _)| Some(*source) == decisive);
    let mut seen = BTreeSet::new();
    for note in note.into_iter().chain(of_decisive.chain(all()).map(|(_, note)| note)) {
        if !page.is_full() && seen.insert(note.clone()) {
            note.write(page, Namespace::DataModel);
            summary.add_note(&note);
        }
    }
}

fn is_activities(element: &Node) -> bool {
    element.is(Namespace::Rpid, "activities")
}
