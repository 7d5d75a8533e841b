//! Pages for operators: the overview, subscriptions with their owners, the cluster, and why a watcher sees what it sees.

mod cluster;
mod graph;
mod overview;
mod picture;

use std::sync::Arc;

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use api::server::routing::get;
use api::tenant_health;
use askama::Template;
use axum::Router;
use axum::response::IntoResponse;
use http_api::json::{ExplainedCause, RuleHandling, SubscriptionStatus};
use placement::PresentityKey;
use proto::v1;

use super::frame::Frame;
use super::view::{self, status_label};
use super::visitor::{Answer, Fields, Visitor, explained, rendered};
use super::{Pages, Shared, wall};

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new()
        .route("/operator/overview", get(overview::page))
        .route("/operator/subscriptions", get(subscriptions))
        .route("/operator/cluster", get(cluster::page))
        .route("/operator/why", get(why))
}

#[derive(Template)]
#[template(path = "subscriptions.html")]
struct SubscriptionsPage {
    frame: Frame,
    domain: String,
    of: String,
    example: String,
    subscriptions: Vec<v1::Watcher>,
    programs: Vec<v1::Follower>,
    /// Without a chosen person: the managers with the number of subscriptions that each notifies.
    owners: Vec<(String, u64)>,
    problem: String,
}

pub async fn subscriptions(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let local = wall::reader(caller, query.get("domain"), &[]);
    let of = query.get("of");
    let (mut found, mut owners, mut problem) = (v1::WatchersResponse::default(), Vec::new(), String::new());
    if of.is_empty() {
        // A tenant may not see the state of the cluster.
        let judged = pages.service.cluster.judged_status(caller).await;
        let status = judged.map(|(_, status)| status).unwrap_or_default();
        let answered = status.into_iter().filter_map(|(_, answer)| answer.ok());
        owners.extend(answered.map(|node| (node.name.clone(), cluster::sum(&node, |counts| counts.owned))));
    } else {
        match async { pages.service.statuses.watchers(caller, &named(&pages, &local, of).await?).await }.await
        {
            Ok(watchers) => found = watchers,
            Err(error) => problem = explained(&error).1,
        }
    }
    let page = SubscriptionsPage {
        frame: visitor.frame(),
        domain: query.get("domain").to_owned(),
        of: of.to_owned(),
        example: pages.service.addresses.example(&local, "alice"),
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
    domain: String,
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
    /// The addresses of no known person. They are explained too, because a PBX may have them.
    unknown: Vec<PresentityKey>,
    tenant_findings: Vec<http_api::json::TenantFinding>,
    rules: Vec<String>,
    status: String,
    subscriptions: Vec<v1::ExplainedSubscription>,
    document: String,
}

pub async fn why(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let (watcher, presentity, event) = (query.get("watcher"), query.get("presentity"), query.get("event"));
    let local = wall::reader(caller, query.get("domain"), &[]);
    let answer = async {
        if watcher.is_empty() && presentity.is_empty() {
            return Ok(None);
        }
        let watcher = named(&pages, &local, watcher).await?;
        let presentity = named(&pages, &local, presentity).await?;
        let found = pages.service.statuses.explain(caller, &watcher, &presentity, event).await?;
        let mut found = explanation(&watcher, &presentity, found);
        found.tenant_findings =
            tenant_health::of_users(&pages.service, caller, [&watcher, &presentity]).await;
        for address in [watcher, presentity] {
            if pages.service.people.is_unknown_address(caller, &address).await {
                found.unknown.push(address);
            }
        }
        Ok::<_, ApiError>(Some(found))
    };
    let (found, problem) = match answer.await {
        Ok(found) => (found, String::new()),
        Err(error) => (None, explained(&error).1),
    };
    let page = WhyPage {
        frame: visitor.frame(),
        domain: query.get("domain").to_owned(),
        watcher: watcher.to_owned(),
        presentity: presentity.to_owned(),
        event: event.to_owned(),
        example: (
            pages.service.addresses.example(&local, "bob"),
            pages.service.addresses.example(&local, "alice"),
        ),
        found,
        problem,
    };
    Ok(rendered(&page).into_response())
}

/// Returns the address that a full name, an extension or an address means.
async fn named(pages: &Pages, caller: &Caller, text: &str) -> ApiResult<PresentityKey> {
    if text.trim().contains(' ') {
        pages.service.people.find_name(caller, text).await
    } else {
        pages.service.addresses.user_for(caller, text)
    }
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
        ExplainedCause::Tenant => "the two belong to different companies, and the provider does not allow it",
        ExplainedCause::Suspended => "the company of one or both is suspended",
        ExplainedCause::Rule => "a rule of the user decides it",
        ExplainedCause::DefaultRule => "no rule of the user matches, and one of the domain decides it",
        _ if handling == RuleHandling::Confirm => {
            "no rule matches, and an XCAP client stored the user's rules"
        }
        _ => "no rule matches, so everything is shown",
    };
    Explained {
        decision: format!("{sees}: {because}."),
        unknown: Vec::new(),
        tenant_findings: Vec::new(),
        rules: found.rules,
        status: if is_pending { String::new() } else { status_label(&found.status, "") },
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
