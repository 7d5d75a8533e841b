//! Pages for operators: the overview, extensions, subscriptions with their owners, the cluster, and why a watcher sees what it sees.
//!
//! The table of extensions shows a stored list, which operators maintain here; a wallboard or a phone can use the same list.

mod cluster;
mod graph;
mod overview;

use std::collections::BTreeSet;
use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::body::Bytes;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use facts::Fact;
use futures_util::future::join_all;
use http_api::json::{ExplainedCause, RuleHandling, SubscriptionStatus};
use placement::PresentityKey;
use presence::format::resource_lists::{self, ResourceEntry};
use presence::status::Status;
use proto::v1;
use tracing::info;

use super::person::{Choice, Duration, StatusChange, choices, durations};
use super::selection::{MAX_PEOPLE, Selection};
use super::view::{self, Subscription, label, status_label};
use super::visitor::{Answer, Fields, Frame, Visitor, explained, rendered, see_other};
use super::wall::{ShownGroup, addresses, events_path, found, groups};
use super::{Pages, Shared};
use crate::api::input::accounts;
use crate::api::policy::read_entries;
use crate::clients::caller::Caller;
use crate::clients::throttle::RequestKind;
use crate::error::ApiError;
use crate::follow::selection::{key_of, unreadable};

/// The first level at which a stored list has display names.
const NAMED_LISTS: u32 = 3;
/// The list that the table shows if no other one is chosen.
const EXTENSIONS: &str = "extensions";
/// People whose status one form sets.
const MAX_CHANGES: usize = 100;

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new()
        .route("/operator/overview", get(overview::page))
        .route("/operator", get(extensions))
        .route("/operator/extensions", post(change_extensions))
        .route("/operator/subscriptions", get(subscriptions))
        .route("/operator/cluster", get(cluster::page))
        .route("/operator/why", get(why))
}

#[derive(Template)]
#[template(path = "extensions.html")]
struct ExtensionsPage {
    frame: Frame,
    /// The table shows the directory, because the list has no entries.
    is_directory: bool,
    /// The chosen addresses and lists.
    of: String,
    groups: Vec<ShownGroup>,
    count: usize,
    found: usize,
    search: String,
    /// For the filter: names, labels, and whether each is chosen.
    statuses: Vec<(&'static str, &'static str, bool)>,
    choices: Vec<Choice>,
    durations: Vec<Duration>,
    /// The list that the buttons change; empty if several are shown.
    list: String,
    done: &'static str,
    problem: String,
}

pub async fn extensions(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    if !visitor.is_operator() {
        let error = "this page needs the token of an operator or a tenant";
        return Err(ApiError::forbidden(error, "log out, and log in with a token").into());
    }
    visitor.log_exception("extensions");
    let default = pages.service.addresses.user_for(caller, EXTENSIONS)?;
    let mut of = addresses(&query);
    if of.is_empty() {
        of.push(default.as_str());
    }
    let (everybody, mut shown) = (people::list_address("", default.domain()), of.clone());
    let mut selection = Selection::of(&pages, caller, &of).await?;
    if selection.people.iter().eq([&default]) {
        // The list does not exist yet, so its address looks like that of a person.
        selection = match Selection::of(&pages, caller, &[&everybody]).await {
            Ok(all) if !all.lists.is_empty() => {
                shown = vec![&*everybody];
                all
            }
            _ => Selection { groups: Vec::new(), people: [].into(), ..selection },
        };
    }
    let (search, status) = (query.get("search"), query.get("status"));
    let groups = groups(&selection, search, status);
    let statuses = Status::names().filter_map(Status::parse);
    let is_empty = selection.people.is_empty();
    let events = if is_empty { String::new() } else { events_path(shown.iter().copied()) };
    let page = ExtensionsPage {
        is_directory: shown != of,
        frame: Frame { events, ..visitor.frame() },
        found: found(&groups),
        groups,
        count: selection.people.len(),
        search: search.to_owned(),
        statuses: statuses.map(|known| (known.name(), label(known), known.name() == status)).collect(),
        choices: choices(None),
        durations: durations(""),
        list: match &*of {
            [one] => Some(pages.service.addresses.user_for(caller, one)?)
                .filter(|list| !people::is_list_name(&list.user()))
                .map(|list| list.to_string())
                .unwrap_or_default(),
            _ => String::new(),
        },
        of: if of == [default.as_str()] { String::new() } else { of.join(", ") },
        done: match query.get("done") {
            "set" => "Saved. The phones of watchers show it at once.",
            "list" => "The list is changed.",
            _ => "",
        },
        problem: match &*selection.hidden {
            [] => String::new(),
            hidden => {
                let hidden: Vec<_> = hidden.iter().map(ToString::to_string).collect();
                format!("Not shown, because this log-in does not cover them: {}.", hidden.join(", "))
            }
        },
    };
    Ok(rendered(&page).into_response())
}

pub async fn change_extensions(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(&pages, &visitor, &body)?;
    let chosen = fields.all("who").map(|name| pages.service.addresses.user_for(caller, name));
    let chosen = chosen.collect::<Result<Vec<_>, _>>()?;
    let done = match fields.get("do") {
        "add" => {
            let new = typed_entries(&pages, caller, &fields).await?;
            change_list(&pages, caller, &fields, &new, &[]).await?;
            "list"
        }
        "remove" => {
            // The table shows the user of an entry.
            let mut entries = Vec::new();
            for people in chosen.chunks(MAX_CHANGES) {
                let users = people.iter().map(|who| pages.service.readers.resolve(RequestKind::Read, who));
                for user in join_all(users).await {
                    entries.extend(user?.all_addresses().cloned());
                }
            }
            change_list(&pages, caller, &fields, &[], &[entries, chosen].concat()).await?;
            "list"
        }
        _ => {
            set_statuses(&pages, &visitor, &fields, &chosen).await?;
            "set"
        }
    };
    let mut query = form_urlencoded::Serializer::new(String::new());
    // `status` is the new status; `only` is the filter of the table.
    let kept = [("of", "of"), ("search", "search"), ("status", "only")];
    let kept = kept.map(|(name, field)| (name, fields.get(field)));
    query.extend_pairs(kept.into_iter().filter(|(_, value)| !value.is_empty()));
    Ok(see_other(&format!("/operator?{}", query.append_pair("done", done).finish())))
}

/// Reads the people that were typed. The field also takes spaces between plain names.
async fn typed_entries(
    pages: &Pages,
    caller: &Caller,
    fields: &Fields,
) -> Result<Vec<ResourceEntry>, ApiError> {
    let (typed, service) = (fields.get("address").trim(), &pages.service);
    let has_inner_spaces =
        typed.contains(['<', '+', '(', '"']) || typed.contains(" to ") || typed.starts_with('0');
    let texts: Vec<_> = match has_inner_spaces {
        true => vec![typed.to_owned()],
        false => typed.split_whitespace().map(str::to_owned).collect(),
    };
    let own = service.addresses.user_for(caller, EXTENSIONS)?;
    let list = service.addresses.user_for(caller, fields.get("list"))?;
    let (mut entries, mut doubts) = read_entries(&texts, own.domain())?;
    // A user may get an account later. `Bob Miller` is the name of a person.
    doubts.retain(|doubt| doubt.is_likely || doubt.user.user().starts_with(char::is_uppercase));
    service.documents.check_writer(caller, &list).await?;
    accounts::settle(service, list.domain(), doubts).await?;
    if !service.managers.has_level(NAMED_LISTS) {
        entries.iter_mut().for_each(|entry| entry.name.clear());
    }
    Ok(entries)
}

async fn set_statuses(
    pages: &Pages,
    visitor: &Visitor,
    fields: &Fields,
    chosen: &[PresentityKey],
) -> Result<(), ApiError> {
    if chosen.is_empty() || chosen.len() > MAX_CHANGES {
        let error = format!("{} people are chosen", chosen.len());
        return Err(ApiError::bad_request(error, format!("mark 1 to {MAX_CHANGES} people in the table")));
    }
    let change = StatusChange::parse(fields)?;
    // Every write is settled before the answer, also if another write fails.
    let results = join_all(chosen.iter().map(|who| change.apply(pages, &visitor.caller, who))).await;
    results.into_iter().collect::<Result<(), _>>()?;
    info!(client = %visitor.caller.ip(), people = chosen.len(), "The holder of a token set the status of others");
    Ok(())
}

/// Changes the list that the form names, as `/v1/lists` does.
async fn change_list(
    pages: &Pages,
    caller: &Caller,
    fields: &Fields,
    added: &[ResourceEntry],
    removed: &[PresentityKey],
) -> Result<(), ApiError> {
    let list = pages.service.addresses.user_for(caller, fields.get("list"))?;
    if people::is_list_name(&list.user()) {
        return Err(ApiError::bad_request(
            format!("{list} follows the directory"),
            "change the people there",
        ));
    }
    let changed = |stored: &v1::Document| {
        let before = resource_lists::parse_stored(&stored.document).map_err(unreadable)?;
        // The order stays, because phones fill their keys in it.
        let keyed = |entry: &ResourceEntry| Some((key_of(entry, &list)?, entry.clone()));
        let mut entries: Vec<_> = before.iter().filter_map(keyed).collect();
        let (count, mut keys) =
            (entries.len(), BTreeSet::from_iter(entries.iter().map(|(key, _)| key.clone())));
        entries.retain(|(key, _)| !removed.contains(key));
        entries.extend(added.iter().filter_map(keyed).filter(|(key, _)| keys.insert(key.clone())));
        if entries.len() == count {
            let hint = match added {
                [] => "people of a list inside it are changed there: open that list",
                _ => "it has these people already",
            };
            return Err(ApiError::bad_request("the list would stay the same", hint));
        }
        if entries.len() > MAX_PEOPLE {
            let error = format!("the list would have {} entries", entries.len());
            return Err(ApiError::bad_request(
                error,
                format!("at most {MAX_PEOPLE} fit on a page; use several lists"),
            ));
        }
        // Only level 3 stores display names, and only as XML.
        let (keys, entries): (Vec<_>, Vec<_>) = entries.into_iter().unzip();
        let document = match entries.iter().any(|entry| !entry.name.is_empty()) {
            true => resource_lists::write(&entries),
            false => keys.iter().map(PresentityKey::as_str).collect::<Vec<_>>().join(" "),
        };
        Ok(Bytes::from(document))
    };
    pages.service.documents.change(caller, &list, Fact::List, changed).await?;
    pages.service.streams.lists.forget(&list);
    Ok(())
}

#[derive(Template)]
#[template(path = "subscriptions.html")]
struct SubscriptionsPage {
    frame: Frame,
    of: String,
    example: String,
    subscriptions: Vec<Subscription>,
    programs: Vec<v1::Follower>,
    /// Without a chosen person: the managers with the number of subscriptions that each notifies.
    owners: Vec<(String, u64)>,
    problem: String,
}

pub async fn subscriptions(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let of = query.get("of");
    let (mut found, mut owners, mut problem) = (v1::WatchersResponse::default(), Vec::new(), String::new());
    if of.is_empty() {
        // A tenant may not see the state of the cluster.
        let status = pages.service.cluster.status(caller).await.unwrap_or_default();
        let answered = status.into_iter().filter_map(|(_, answer)| answer.ok());
        owners.extend(answered.map(|node| (node.name.clone(), cluster::sum(&node, |counts| counts.owned))));
    } else {
        match async {
            pages.service.statuses.watchers(caller, &pages.service.addresses.user_for(caller, of)?).await
        }
        .await
        {
            Ok(watchers) => found = watchers,
            Err(error) => problem = explained(&error).1,
        }
    }
    let page = SubscriptionsPage {
        frame: visitor.frame(),
        of: of.to_owned(),
        example: pages.service.addresses.example(caller, "alice"),
        subscriptions: view::subscriptions(&found.watchers),
        programs: found.followers,
        owners,
        problem,
    };
    Ok(rendered(&page).into_response())
}

#[derive(Template)]
#[template(path = "why.html")]
struct WhyPage {
    frame: Frame,
    watcher: String,
    presentity: String,
    event: String,
    example: (String, String),
    found: Option<Explained>,
    problem: String,
}

struct Explained {
    /// The decision in a sentence.
    decision: String,
    rules: Vec<String>,
    status: &'static str,
    subscriptions: Vec<v1::ExplainedSubscription>,
    document: String,
}

pub async fn why(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let (watcher, presentity, event) = (query.get("watcher"), query.get("presentity"), query.get("event"));
    let answer = async {
        if watcher.is_empty() && presentity.is_empty() {
            return Ok(None);
        }
        let named = async |text: &str| match text.trim().contains(' ') {
            true => pages.service.people.find_name(caller, text).await,
            false => pages.service.addresses.user_for(caller, text),
        };
        let (watcher, presentity) = (named(watcher).await?, named(presentity).await?);
        let found = pages.service.statuses.explain(caller, &watcher, &presentity, event).await?;
        Ok::<_, ApiError>(Some(explanation(&watcher, &presentity, found)))
    };
    let (found, problem) = match answer.await {
        Ok(found) => (found, String::new()),
        Err(error) => (None, explained(&error).1),
    };
    let page = WhyPage {
        frame: visitor.frame(),
        watcher: watcher.to_owned(),
        presentity: presentity.to_owned(),
        event: event.to_owned(),
        example: (
            pages.service.addresses.example(caller, "bob"),
            pages.service.addresses.example(caller, "alice"),
        ),
        found,
        problem,
    };
    Ok(rendered(&page).into_response())
}

fn explanation(watcher: &PresentityKey, presentity: &PresentityKey, found: v1::Explanation) -> Explained {
    let is_pending = !found.subscriptions.is_empty()
        && found
            .subscriptions
            .iter()
            .all(|subscription| subscription.state == SubscriptionStatus::Pending.as_str());
    let handling = RuleHandling::from(found.handling);
    let decided_by = ExplainedCause::from(found.decided_by);
    let sees = match handling {
        RuleHandling::Allow if is_pending => format!("{watcher} waits, and sees nothing"),
        RuleHandling::Allow => format!("{watcher} sees {presentity}"),
        RuleHandling::PoliteBlock => {
            format!("{watcher} sees {presentity} as unavailable, whatever the status is")
        }
        RuleHandling::Confirm => format!("{watcher} waits until {presentity} allows it, and sees nothing"),
        _ => format!("{watcher} is refused"),
    };
    let needs_approval = handling == RuleHandling::Allow && is_pending
        || handling == RuleHandling::Confirm && decided_by == ExplainedCause::Billing;
    let because = match decided_by {
        _ if needs_approval => "billing requires that the user allows each watcher by a rule",
        ExplainedCause::Billing => "billing refuses it",
        ExplainedCause::OwnState => "users always see themselves",
        ExplainedCause::Tenant => "the two belong to different tenants, and `watched_by` does not allow it",
        ExplainedCause::Rule => "a rule of the user decides it",
        ExplainedCause::DefaultRule => "no rule of the user matches, and one of the domain decides it",
        _ if handling == RuleHandling::Confirm => {
            "no rule matches, and an XCAP client stored the user's rules"
        }
        _ => "no rule matches, so everything is shown",
    };
    Explained {
        decision: format!("{sees}: {because}."),
        rules: found.rules,
        status: if is_pending { "" } else { status_label(&found.status, "") },
        document: if is_pending {
            String::new()
        } else {
            String::from_utf8_lossy(&found.document).into_owned()
        },
        subscriptions: found.subscriptions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watcher_who_waits_without_a_rule_is_not_said_to_see_everything() {
        let [bob, alice] = ["bob@lab.test", "alice@lab.test"].map(PresentityKey::restored);
        let (decided_by, handling) = ("no-rule".into(), "confirm".into());

        let explained =
            explanation(&bob, &alice, v1::Explanation { decided_by, handling, ..Default::default() });

        assert!(explained.decision.contains("an XCAP client stored"), "{}", explained.decision);
    }
}
