//! The wallboard: the statuses of chosen people and lists, as large as the screen allows. Its event stream serves every page that
//! names its people by their addresses.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::rest::policy::PARKING;
use api::server::routing::get;
use askama::Template;
use axum::Router;
use axum::response::IntoResponse;
use placement::PresentityKey;
use proto::v1;

use super::frame::Frame;
use super::language::t;
use super::selection::{MAX_PEOPLE, Selection};
use super::session::{User, escape};
use super::tile::Shown;
use super::visitor::{Answer, Fields, Refusal, Visitor, no_log_in, rendered};
use super::{Pages, Shared};

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new().route("/wall", get(page)).route("/wall/events", get(events))
}

#[derive(Template)]
#[template(path = "wall.html")]
struct WallPage {
    frame: Frame,
    groups: Vec<ShownGroup>,
    count: usize,
    found: usize,
    /// `few` or `many`, for the layout.
    size: &'static str,
    /// The addresses as they were typed, for the form.
    of: String,
    search: String,
    /// Keeps an operator with one customer; empty for other visitors.
    domain: String,
    hidden: Vec<String>,
    unknown: Vec<String>,
    example: String,
    /// The form offers them as links.
    departments: Vec<v1::Department>,
}

/// People with a heading, as pages show them.
pub struct ShownGroup {
    pub title: String,
    is_parking: bool,
    pub people: Vec<Row>,
}

pub struct Row {
    pub shown: Shown,
    /// Whether the person matches the search.
    pub is_found: bool,
}

impl WallPage {
    fn has_matches(&self) -> bool {
        self.groups.iter().any(ShownGroup::is_found)
    }

    /// Returns the extension of a person whose name another person on the board has too; else an empty text.
    fn distinction<'s>(&self, shown: &'s Shown) -> &'s str {
        let mut rows = self.groups.iter().flat_map(|group| &group.people);
        let has_namesake = rows.any(|row| row.shown.name == shown.name && row.shown.who != shown.who);
        if has_namesake && !shown.name.is_empty() { shown.extension() } else { "" }
    }
}

impl ShownGroup {
    /// Returns whether anybody matches the search.
    pub fn is_found(&self) -> bool {
        self.people.iter().any(|row| row.is_found)
    }
}

/// Returns the number of people who match the search. Parking slots are no people.
pub fn found(groups: &[ShownGroup]) -> usize {
    let found = groups
        .iter()
        .filter(|group| !group.is_parking)
        .flat_map(|group| &group.people)
        .filter(|row| row.is_found);
    found.map(|row| &row.shown.who).collect::<BTreeSet<_>>().len()
}

impl Row {
    pub fn new(shown: Shown, search: &str, status: &str) -> Row {
        let text = [&address(&shown.who), &shown.name, &shown.number, &shown.label, &shown.note];
        let is_found = catalogue::Words::of(search).match_text(&text.map(String::as_str).join(" "))
            && (status.is_empty() || status == shown.status);
        Row { shown, is_found }
    }
}

fn address(who: &str) -> String {
    let who = PresentityKey::restored(who);
    format!("{}@{}", who.user(), who.domain())
}

/// Splits the addresses of a query, which a form sends as one text. An international number may have spaces, and so may a name,
/// which [`Selection`] looks up.
pub fn addresses(query: &Fields) -> Vec<&str> {
    let parts = query.all("of").flat_map(|of| of.split([',', ';', '\n'])).map(str::trim);
    let words = parts.flat_map(|part| {
        let is_number = part.starts_with('+') && matches!(notation::number(part), Ok(Some(_)));
        let may_be_name = !part.contains(|letter: char| letter.is_numeric() || letter == '@');
        part.split(move |letter: char| letter.is_whitespace() && !is_number && !may_be_name)
    });
    words.filter(|address| !address.is_empty()).collect()
}

/// Returns the address of the events about these people.
pub fn events_path<'a>(addresses: impl IntoIterator<Item = &'a str>) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(addresses.into_iter().map(|address| ("of", address)));
    format!("/wall/events?{}", query.finish())
}

pub async fn page(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    may_watch(&visitor)?;
    let of = addresses(&query);
    if of.iter().any(|address| catalogue::is_list_name(address.split('@').next().unwrap_or_default())) {
        visitor.logged_in()?;
    }
    let caller = reader(&visitor.caller, query.get("domain"), &of);
    let selection = Selection::of(&pages, &caller, &of).await?;
    let is_operator = visitor.caller.rights == Some(Rights::Everything);
    let domain = selection.people.first().map_or(query.get("domain"), PresentityKey::domain);
    visitor.log_exception("wallboard");
    let search = query.get("search");
    let groups = groups(&selection, search, "");
    let count = if query.get("choose").is_empty() { selection.people.len() } else { 0 };
    let events =
        format!("{}&pbx=yes&domain={}", events_path(of.iter().copied()), escape(query.get("domain")));
    let events = if count == 0 { String::new() } else { events };
    let departments = if count == 0 { departments(&pages, &caller).await } else { Vec::new() };
    let page = WallPage {
        departments,
        frame: Frame { events, ..visitor.frame() },
        found: found(&groups),
        groups,
        count,
        size: if count <= 40 { "few" } else { "many" },
        of: of.join(", "),
        search: search.to_owned(),
        domain: if is_operator { domain.to_owned() } else { String::new() },
        unknown: selection.unknown.clone(),
        hidden: selection.hidden.iter().map(ToString::to_string).collect(),
        example: pages.service.addresses.example(&caller, "alice"),
    };
    Ok(rendered(&page).into_response())
}

/// Returns the caller for whom the names and extensions in `of` mean the people of `domain`, which an operator chooses.
pub fn reader(caller: &Caller, domain: &str, of: &[&str]) -> Caller {
    let mut caller = caller.clone();
    let has_only_addresses = !of.is_empty() && of.iter().all(|text| text.contains('@'));
    if caller.rights == Some(Rights::Everything) && !domain.is_empty() && !has_only_addresses {
        let chosen = domain.to_ascii_lowercase();
        let mut others: BTreeSet<_> =
            of.iter().map(|text| catalogue::domain_of(text).to_ascii_lowercase()).collect();
        others.retain(|other| !other.is_empty() && *other != chosen);
        caller.rights = Some(Rights::Domains([chosen].into_iter().chain(others).collect()));
    }
    caller
}

/// Returns the departments of the visitor's tenant that fit on a board.
async fn departments(pages: &Pages, caller: &Caller) -> Vec<v1::Department> {
    if matches!(caller.rights, None | Some(Rights::Everything)) {
        return Vec::new();
    }
    let request = v1::FindPeopleRequest { limit: 1, ..Default::default() };
    // The form works also without a directory.
    let mut all = pages.service.people.find(caller, request).await.unwrap_or_default().departments;
    all.retain(|department| !department.slug.is_empty() && department.people as usize <= MAX_PEOPLE);
    all
}

/// Where reading needs no token, the wallboard needs no log-in.
fn may_watch(visitor: &Visitor) -> Result<(), Refusal> {
    match visitor.session.user {
        User::Guest
            if visitor.pages.service.gate.access.is_open_to(&visitor.caller) && !visitor.has_expired =>
        {
            Ok(())
        }
        _ => visitor.logged_in().map(drop),
    }
}

/// Returns the people of a selection with their present statuses.
pub fn groups(selection: &Selection, search: &str, status: &str) -> Vec<ShownGroup> {
    let groups = selection.groups.iter().map(|group| {
        let shown = group.places.iter().map(|place| selection.board.shown[*place].clone());
        let mut people: Vec<_> = shown.map(|shown| Row::new(shown, search, status)).collect();
        // The address of a department's list has no capitals and no accents.
        let department = people.iter().map(|row| &row.shown.department).find(|name| !name.is_empty());
        let mut title =
            department.filter(|_| group.title.starts_with("department.")).unwrap_or(&group.title).clone();
        if group.title == PARKING {
            title = t("wall-parking").to_string();
        }
        // Headings of departments would take the room of people.
        if group.title == "everybody" {
            title = t("colleagues-everybody").to_string();
            people.sort_by_cached_key(|row| catalogue::slug(&row.shown.title()));
        }
        ShownGroup { title, is_parking: group.title == PARKING, people }
    });
    groups.collect()
}

pub async fn events(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    may_watch(&visitor).map_err(|_| no_log_in())?;
    let of = addresses(&query);
    let caller = reader(&visitor.caller, query.get("domain"), &of);
    let selection = Selection::of_stream(&pages, &caller, &of).await?;
    selection.board.events(visitor, &query)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(search: &str, status: &str) -> bool {
        let shown = Shown {
            who: "alice@vedette.test".into(),
            status: "away",
            lamp: "green",
            label: "Away".into(),
            note: "Lunch".into(),
            name: "Alice Berg".into(),
            number: "701".into(),
            ..Shown::default()
        };
        Row::new(shown, search, status).is_found
    }

    #[test]
    fn a_search_finds_every_word_in_the_name_the_status_or_the_note() {
        for search in ["", "ALI", "alice lunch", "away", "berg 701"] {
            assert!(row(search, "") && row(search, "away") && !row(search, "chat"), "{search}");
        }
        assert!(!row("alice dinner", ""));
    }

    #[test]
    fn addresses_may_be_separated_as_people_do() {
        let query = Fields::parse(b"of=alice%2C+bob%0D%0Acarol&of=team&search=x");

        assert_eq!(addresses(&query), ["alice", "bob", "carol", "team"]);
        assert_eq!(events_path(["+49@a.test", "b"]), "/wall/events?of=%2B49%40a.test&of=b");
    }
}
