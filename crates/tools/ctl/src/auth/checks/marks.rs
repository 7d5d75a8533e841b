//! Checks of `AuthoriseResponse.covers_tenant`. A manager does not ask about the addresses that a marked answer covers, so a wrong mark
//! shows a user's state to a watcher whom billing would refuse.

use placement::PresentityKey;
use proto::v1::{AuthoriseResponse, Decision, ListedAccount, Proof};

use super::super::effect::{Effect, describe, effect};
use super::super::script::{Address, Script};
use super::super::server::Server;
use super::super::test_request::TestRequest;
use super::{NOT_IN_SCRIPT, Outcome};

/// The most accounts of a tenant that a check asks about. They are spread over the list.
const MAX_SAMPLE: usize = 25;
/// The most aliases of each of them.
const MAX_ALIASES: usize = 2;
/// A mark holds for one event, so billing may mark the answers for only one of these.
const EVENTS: [&str; 2] = ["presence", "dialog"];

/// Checks that the account's marked answers agree with the answers about the listed addresses of its tenant.
pub async fn cover(script: &Script, server: &mut Server) -> Result<Outcome, String> {
    let account = &script.account.uri;
    let mut is_marked = false;
    let mut compared = 0;
    for event in EVENTS {
        let own =
            TestRequest::new(account, "SUBSCRIBE", account).with_fields(|fields| fields.event = event.into());
        for request in [own.clone().right(script, script.algorithms[0]), own.proven(Proof::Dialog)] {
            let own_answer = ask(server, &request).await?;
            let mut exchanges = vec![(request.clone(), own_answer.clone(), None)];
            for colleague in sample(server, &own_answer.tenant, account) {
                let aliases = colleague.addresses.iter().take(MAX_ALIASES);
                for address in [&colleague.address].into_iter().chain(aliases) {
                    let request = request.clone().with_fields(|fields| fields.presentity.clone_from(address));
                    let answer = ask(server, &request).await?;
                    exchanges.push((request, answer, Some(colleague.address.clone())));
                }
            }
            // A server may mark some of its answers only, and each of these covers all addresses.
            let marked = exchanges
                .iter()
                .find(|(request, answer, _)| answer.covers_tenant && is_grant(request, answer));
            let Some((_, marked, _)) = marked else { continue };
            is_marked = true;
            for (request, answer, main_address) in &exchanges {
                let Some(main_address) = main_address else { continue };
                agrees(marked, request, answer, main_address).map_err(|flaw| {
                    format!(
                        "{flaw}, for {} with the event {event}, which a marked answer covers",
                        request.describe()
                    )
                })?;
                compared += 1;
            }
        }
    }
    Ok(if !is_marked {
        Outcome::Skipped(
            "no answer has `covers_tenant`, which is fine; with it and `AccountList`, a phone with 20 keys costs 2 calls instead of 21",
        )
    } else if compared == 0 {
        Outcome::Skipped(
            "`covers_tenant` saves no call until `AccountList` lists the accounts of that tenant",
        )
    } else if server.reports_changes {
        Outcome::Passed(format!("the same answer in {compared} requests about the tenant"))
    } else {
        Outcome::Passed(format!(
            "the same answer in {compared} requests about the tenant; the mark saves no call until InvalidateAccounts works"
        ))
    })
}

/// Checks that no answer is marked in the tenant of the script's user who approves watchers.
pub async fn beside_pending(script: &Script, server: &mut Server) -> Result<Outcome, String> {
    let Some(pending) = &script.pending else { return Ok(Outcome::Skipped(NOT_IN_SCRIPT)) };
    let user = &pending.presentity;
    // Managers send the same request to look an address up, so it needs no password.
    let own = TestRequest::new(user, "SUBSCRIBE", user).proven(Proof::Dialog);
    let tenant = ask(server, &own).await?.tenant;
    let mut requests =
        vec![own.clone(), TestRequest::new(&script.account.uri, "SUBSCRIBE", user).proven(Proof::Dialog)];
    for ListedAccount { address, .. } in sample(server, &tenant, user) {
        requests.push(own.clone().with_fields(|fields| {
            for field in [&mut fields.account, &mut fields.presentity, &mut fields.watcher] {
                field.clone_from(&address);
            }
        }));
    }
    for request in &requests {
        let answer = ask(server, request).await?;
        let is_in_tenant = answer.tenant == tenant || answer.decision() == Decision::Pending;
        if answer.covers_tenant && answer.decision() != Decision::Deny && is_in_tenant {
            return Err(format!(
                "`covers_tenant` for {}, so colleagues would see {user} without approval",
                request.describe()
            ));
        }
    }
    Ok(Outcome::Passed(format!("none in {} answers", requests.len())))
}

async fn ask(server: &mut Server, request: &TestRequest) -> Result<AuthoriseResponse, String> {
    let answer = server.ask(request.clone()).await;
    let text = describe(request, &answer);
    answer.map_err(|_| format!("{text}, for {}", request.describe()))
}

fn is_grant(request: &TestRequest, answer: &AuthoriseResponse) -> bool {
    effect(answer, request.login.as_ref()) == Effect::Granted
}

/// Returns some listed accounts of a tenant. Without a tenant's name these are the accounts in the domain of `member`.
fn sample(server: &Server, tenant: &str, member: &Address) -> Vec<ListedAccount> {
    let domain = format!("@{}", member.host);
    let listed = server.whole_list.iter().flatten().flat_map(|piece| &piece.accounts);
    let members: Vec<_> = listed
        .filter(|account| {
            account.tenant == tenant && (!tenant.is_empty() || account.address.ends_with(&domain))
        })
        .collect();
    let step = members.len().div_ceil(MAX_SAMPLE).max(1);
    members.into_iter().step_by(step).cloned().collect()
}

/// Checks that a manager which uses `marked` and the list in place of `answer` comes to the same result.
fn agrees(
    marked: &AuthoriseResponse,
    request: &TestRequest,
    answer: &AuthoriseResponse,
    main_address: &str,
) -> Result<(), String> {
    if !is_grant(request, answer) {
        return Err(describe(request, &Ok(answer.clone())));
    }
    let presentity =
        if answer.presentity.is_empty() { &request.fields.presentity } else { &answer.presentity };
    let differences = [
        ("tenant", answer.tenant != marked.tenant),
        ("identity", answer.identity != marked.identity),
        ("max_expires", answer.max_expires != marked.max_expires),
        ("max_subscriptions", answer.max_subscriptions != marked.max_subscriptions),
        ("presentity", PresentityKey::of(presentity) != PresentityKey::of(main_address)),
        (
            "presentity_tenant",
            !answer.presentity_tenant.is_empty() && answer.presentity_tenant != marked.tenant,
        ),
    ];
    match differences.into_iter().find(|(_, differs)| *differs) {
        Some((field, _)) => Err(format!("another `{field}`")),
        None => Ok(()),
    }
}
