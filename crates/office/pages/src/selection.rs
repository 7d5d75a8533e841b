//! The people of a wallboard or of a list, without those whom the visitor may not see.

use std::sync::Arc;

use api::clients::caller::Caller;
use api::error::ApiResult;
use api::follow::selection::{BoardSection, IfUnknown, PeopleSelector, SelectedPeople};
use api::rest::policy::PARKING;
use axum::http::StatusCode;
use placement::PresentityKey;
use tracing::debug;

use super::Pages;
use super::board::Board;

/// People of one page.
pub const MAX_PEOPLE: usize = 500;

/// The people that a page shows.
pub struct Selection {
    pub groups: Vec<BoardSection>,
    /// Each visible person once.
    pub people: Arc<[PresentityKey]>,
    /// People whom the visitor may not see.
    pub hidden: Vec<PresentityKey>,
    /// The names that mean no single person.
    pub unknown: Vec<String>,
    /// Those of the named addresses that are lists.
    pub lists: Vec<PresentityKey>,
    pub board: Board,
}

/// Returns the entries of a stored list; nothing if the list is missing or cannot be read.
pub async fn entries_of(pages: &Pages, caller: &Caller, name: &str) -> Vec<PresentityKey> {
    let Ok(list) = pages.service.addresses.user_for(caller, name) else { return Vec::new() };
    let selector = PeopleSelector { service: &pages.service, caller, max: MAX_PEOPLE };
    match selector.select(&[list.as_str()], IfUnknown::Show).await {
        Ok(selected) if selected.lists.contains(&list) => selected.people,
        Ok(_) => Vec::new(),
        Err(error) => {
            debug!(%list, %error, "A page leaves out a list that cannot be read");
            Vec::new()
        }
    }
}

/// Returns the texts to select, and the names that mean no single person. A board goes on without these, because a colleague may have left.
///
/// `alice bob` and `Sales Support` are split into their words. `Ada Arndt` stays whole.
async fn read_names<'t>(selector: &PeopleSelector<'_>, texts: &[&'t str]) -> (Vec<&'t str>, Vec<&'t str>) {
    let mut lookups = 0..selector.service.limits().name_lookups;
    let mut selected = Vec::new();
    let mut unknown = Vec::new();
    for &text in texts {
        let first_word = text.split_once(char::is_whitespace).map(|(first, _)| first);
        let may_be_name =
            text.starts_with(char::is_uppercase) || first_word.is_some() && !text.starts_with('+');
        if !may_be_name || lookups.next().is_none() || selector.is_known(text).await {
            selected.push(text);
        } else if let Some(first) = first_word
            && (first.starts_with(char::is_lowercase) || selector.is_known(first).await)
        {
            selected.extend(text.split_whitespace());
        } else {
            match selector.select(&[text], IfUnknown::Refuse).await {
                Err(error) if error.status() == StatusCode::BAD_REQUEST => unknown.push(text),
                _ => selected.push(text),
            }
        }
    }
    (selected, unknown)
}

fn slots_among(selected: &SelectedPeople) -> Vec<PresentityKey> {
    let parking = selected.sections.iter().filter(|section| section.title == PARKING);
    parking.flat_map(|section| &section.places).map(|place| selected.people[*place].clone()).collect()
}

impl Selection {
    pub async fn of(pages: &Pages, caller: &Caller, texts: &[&str]) -> ApiResult<Selection> {
        let selector = PeopleSelector { service: &pages.service, caller, max: MAX_PEOPLE };
        let (texts, unknown) = read_names(&selector, texts).await;
        // Without any text, a user would get the own lists in place of the refusal.
        let selected = if texts.is_empty() {
            selector.select(&unknown, IfUnknown::Refuse).await?
        } else {
            selector.select(&texts, IfUnknown::Show).await?
        };
        let unknown = unknown.into_iter().map(str::to_owned).collect();
        Ok(Selection { unknown, ..Selection::open(pages, caller, selected).await? })
    }

    /// The same for the stream of a page that is open.
    pub async fn of_stream(pages: &Pages, caller: &Caller, texts: &[&str]) -> ApiResult<Selection> {
        let selector = PeopleSelector { service: &pages.service, caller, max: MAX_PEOPLE };
        let (texts, _) = read_names(&selector, texts).await;
        Selection::open(pages, caller, selector.select_again(&texts).await?).await
    }

    async fn open(pages: &Pages, caller: &Caller, selected: SelectedPeople) -> ApiResult<Selection> {
        let slots = slots_among(&selected);
        let board = Board::open(pages, caller, selected.people.as_slice().into(), slots).await?;
        selected.check_unread(&board.statuses)?;
        let unnamed = selected.unnamed();
        let SelectedPeople { people, mut sections, lists, .. } = selected;
        for section in &mut sections {
            section.places.retain(|place| !board.hidden.contains(place));
        }
        sections.retain(|section| !section.places.is_empty());
        let hidden = board.hidden.difference(&unnamed).map(|place| people[*place].clone()).collect();
        let visible = people.into_iter().enumerate().filter(|(place, _)| !board.hidden.contains(place));
        let people = visible.map(|(_, person)| person).collect();
        Ok(Selection { groups: sections, people, hidden, unknown: Vec::new(), lists, board })
    }
}
