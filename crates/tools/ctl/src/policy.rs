//! `vedette ctl policy`, `list` and `explain`: who may see what, and why.

use std::collections::BTreeSet;
use std::path::PathBuf;

use http_api::json::{ExplainedCause, Explanation, List, Rule, RuleHandling, Rules};
use http_api::query::{ExplainQuery, ListQuery, SetListQuery};
use http_api::routes;
use notation::{BadInput, ListedParty, Party};

use super::client::Client;
use super::failure::Failure;
use super::names::{address, address_or_domain, in_only_domain};
use super::output::Output;
use super::table::Align::{Left, Right};
use super::table::{Table, printable};
use super::view::span;

/// A longer id of a rule is abbreviated.
const MAX_ID: usize = 1_000;

#[derive(Debug, clap::Args)]
pub struct Policy {
    /// An address such as alice@vedette.test, or a domain for the users without a rule that matches
    owner: String,
    /// What happens to the watchers; without it the rules are listed
    #[arg(value_enum, requires = "watchers")]
    handling: Option<Handling>,
    /// Addresses, names, ranges such as 101..110, '*@vedette.test' for a domain, or '*' for everybody
    #[arg(value_name = "WATCHER")]
    watchers: Vec<String>,
    /// Exceptions from the watchers, with commas between them
    #[arg(long, value_name = "WATCHER")]
    except: Vec<String>,
    /// What they see: everything, or some of availability, activities, note, ..., location. Or own-calls, in a rule of a domain: the
    /// Call-ID and the tags of their own calls
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    shows: Vec<String>,
    /// The rule applies from this time on, such as 2026-03-01 in UTC, or '2026-03-01 08:00 Europe/Vienna'
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    from: String,
    /// The rule applies until this time; a date includes its day
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    until: String,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum Handling {
    /// They see the presentity
    Allow,
    /// The presentity seems to be offline
    PoliteBlock,
    /// They wait until a rule allows them
    Confirm,
    /// Their subscriptions are refused
    Block,
    /// Remove the rule about them
    #[value(alias = "delete")]
    Remove,
}

#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// The address of the list, such as team@vedette.test
    uri: String,
    /// The addresses of people or other lists, or 'Bob Miller <bob@vedette.test>' with a name for phones; they replace
    /// the present ones. Without them the list is shown
    #[arg(value_name = "ENTRY")]
    entries: Vec<String>,
    /// Replace the entries by those in a file: one in each line, or a table with the columns address and name; - is the
    /// standard input
    #[arg(long, value_name = "FILE", conflicts_with = "entries")]
    set: Option<PathBuf>,
    /// Remove the list
    #[arg(long, alias = "delete", conflicts_with_all = ["entries", "set"])]
    remove: bool,
}

#[derive(Debug, clap::Args)]
pub struct Explain {
    /// Who watches, such as bob@vedette.test
    watcher: String,
    /// Who is watched, such as alice@vedette.test
    presentity: String,
    /// The event package: presence or dialog
    #[arg(long, default_value = "presence")]
    event: String,
}

impl Handling {
    fn in_rule(self) -> RuleHandling {
        match self {
            Handling::Allow => RuleHandling::Allow,
            Handling::PoliteBlock => RuleHandling::PoliteBlock,
            Handling::Confirm => RuleHandling::Confirm,
            Handling::Block | Handling::Remove => RuleHandling::Block,
        }
    }
}

pub async fn policy(client: &Client, args: Policy, out: &mut Output<'_>) -> Result<(), Failure> {
    let Policy { owner, watchers, except, shows, from, until, .. } = args;
    let owner = address_or_domain(client, owner).await?;
    // A name without a domain belongs to that of the owner.
    let domain = owner.rsplit_once('@').map_or(&*owner, |(_, domain)| domain);
    // Release ff99d2f stored each text as one watcher, whatever it meant. Such a rule is replaced or removed too.
    let whole =
        |text: &String| if text.contains(['@', '*']) { text.clone() } else { format!("{text}@{domain}") };
    let names = watchers.iter().map(|text| spellings(text, domain).unwrap_or_else(|_| vec![whole(text)]));
    let mut names: Vec<_> = names.flatten().collect();
    let rule = Rule { shows: Some(shows).filter(|shows| !shows.is_empty()), from, until, ..Rule::default() };
    // The rule about these watchers always has the same id, so that a new one replaces it.
    let id = id(&names) + if rule.is_about_own_calls() { "_own_calls" } else { "" };
    names.extend(watchers.iter().map(whole));
    let rules = match args.handling {
        None => client.call(routes::RULES.at([&owner])).await?,
        Some(Handling::Remove) => {
            let stays = |present: &Rule| is_of_other_kind(present, &rule);
            match leave_other_rules(client, &owner, &id, &names, stays).await? {
                Some(rules) if rules.rules.iter().all(|rule| rule.id != id) => rules,
                _ => client.call(routes::REMOVE_RULE.at([&owner, &id])).await?,
            }
        }
        Some(handling) => {
            let handling = handling.in_rule();
            let sent = |texts: &[String]| {
                let sent = texts.iter().map(|text| for_server(text, domain)).collect::<Result<Vec<_>, _>>();
                sent.map(|sent| sent.concat()).map_err(|bad| Failure::Usage(bad.to_string()))
            };
            check_exceptions(&watchers, &except, domain)?;
            let (watchers, except) = (sent(&watchers)?, sent(&except)?);
            let rule = Rule { watchers, except, handling, ..rule };
            set(client, &owner, id, &rule, &names).await?
        }
    };
    out.answer(&rules, view_rules)
}

/// Stores a rule instead of those about the same watchers, and warns if the result is not what it says.
async fn set(
    client: &Client,
    owner: &str,
    id: String,
    rule: &Rule,
    names: &[String],
) -> Result<Rules, Failure> {
    let stays =
        |present: &Rule| is_of_other_kind(present, rule) || is_timed(rule) && stays_beside(present, rule);
    let present =
        if is_timed(rule) { client.call(routes::RULES.at([owner])).await?.rules } else { Vec::new() };
    let id = match present.iter().any(|present| present.id == id && stays(present)) {
        true => format!(
            "{id}_at_{:x}",
            placement::hash(format!("{} {}", rule.from, rule.until).as_bytes()) as u32
        ),
        false => id,
    };
    // The other rules stay as they are if this one is refused.
    let mut rules = client.call(routes::SET_RULE.at([owner, &id]).body(rule)).await?;
    if leave_other_rules(client, owner, &id, names, stays).await?.is_some() {
        // The warning depends on the other rules.
        rules = client.call(routes::SET_RULE.at([owner, &id]).body(rule)).await?;
    }
    super::warn(&rules.warning);
    if let Some(Rule { handling, .. }) =
        present.iter().find(|present| !stays(present) && (present.id == id || !rules.rules.contains(present)))
    {
        super::warn(&format!("the rule replaces the earlier `{handling}`, also outside its time"));
    }

    Ok(rules)
}

/// Returns whether only one of the rules is about own calls. Such rules do not replace each other: turning own calls on must not remove
/// a rule that hides something from the same users.
fn is_of_other_kind(one: &Rule, other: &Rule) -> bool {
    one.is_about_own_calls() != other.is_about_own_calls()
}

fn is_timed(rule: &Rule) -> bool {
    !rule.from.is_empty() || !rule.until.is_empty()
}

/// Returns whether a rule can stay for the other times, because it grants nothing that the timed one is to take away.
fn stays_beside(present: &Rule, timed: &Rule) -> bool {
    let shows_all = present.shows.iter().flatten().any(|part| part == "everything");
    match (&present.handling, &timed.handling) {
        (RuleHandling::Allow, RuleHandling::Allow) => !shows_all && timed.shows.is_none(),
        (present, timed) => rank(present) <= rank(timed),
    }
}

/// Of several rules that match, the one with the highest rank counts (RFC 5025 section 3.2.1).
fn rank(handling: &RuleHandling) -> u8 {
    match handling {
        RuleHandling::Block | RuleHandling::Other(_) => 0,
        RuleHandling::Confirm => 1,
        RuleHandling::PoliteBlock => 2,
        RuleHandling::Allow => 3,
    }
}

/// Refuses `'*' --except bob carol`, where the option has one value and carol would be a watcher.
fn check_exceptions(watchers: &[String], except: &[String], domain: &str) -> Result<(), Failure> {
    let [earlier @ .., last] = watchers else { return Ok(()) };
    let covers_domain = |text: &String| text == "*" || *text == format!("*@{domain}");
    let is_user =
        |text: &String| !text.contains('*') && text.rsplit_once('@').is_none_or(|(_, own)| own == domain);
    if earlier.iter().any(covers_domain) && is_user(last) && except.last().is_some_and(is_user) {
        let remedy = format!("write --except {},{last} if it is an exception", except.join(","));
        return Err(Failure::Usage(format!("{last} would be a watcher of this rule: {remedy}")));
    }
    Ok(())
}

/// Returns the watchers of a text as the API lists them.
fn spellings(text: &str, domain: &str) -> Result<Vec<String>, BadInput> {
    let listed = notation::parties(text)?;
    Ok(listed.iter().map(|listed| spelled(listed, domain)).collect::<Result<Vec<_>, _>>()?.concat())
}

/// Returns the watchers of a text in a form that servers of every release understand. A name that may be no user stays as it is,
/// because only the server knows the accounts.
fn for_server(text: &str, domain: &str) -> Result<Vec<String>, BadInput> {
    let sent = |listed: &ListedParty<'_>| match listed.doubt(domain) {
        Some(_) => Ok(vec![listed.text.to_owned()]),
        None => spelled(listed, domain),
    };
    Ok(notation::parties(text)?.iter().map(sent).collect::<Result<Vec<_>, _>>()?.concat())
}

fn spelled(listed: &ListedParty<'_>, domain: &str) -> Result<Vec<String>, BadInput> {
    match &listed.party {
        Party::Everybody | Party::Domain(_) => Ok(vec![listed.party.to_string()]),
        _ => Ok(listed.users(domain)?.iter().map(|user| user.uri()).collect()),
    }
}

/// Removes these watchers from the other rules, because of several rules about a watcher the most permissive counts. Returns the rules
/// if one has changed.
async fn leave_other_rules(
    client: &Client,
    owner: &str,
    id: &str,
    watchers: &[String],
    stays: impl Fn(&Rule) -> bool,
) -> Result<Option<Rules>, Failure> {
    let names: BTreeSet<_> = watchers.iter().map(|name| plain(name)).collect();
    let is_named = |watcher: &String| names.contains(plain(watcher));
    let mut changed = None;
    for mut rule in
        client.call(routes::RULES.at([owner])).await?.rules.into_iter().filter(|rule| !stays(rule))
    {
        let before = rule.watchers.len();
        rule.watchers.retain(|one| !is_named(one));
        if rule.id == id || rule.watchers.len() == before {
            continue;
        }
        if !rule.watchers.iter().any(|one| one.starts_with('*')) {
            // The API refuses an exception from watchers that the rule does not have.
            let domain = |text: &str| text.rsplit('@').next().map(str::to_owned);
            let is_of_rule = |except: &String| match except.starts_with('*') {
                true => rule.watchers.iter().any(|one| domain(one) == domain(except)),
                false => rule.watchers.contains(except),
            };
            rule.except.retain(is_of_rule);
        }
        changed = Some(match rule.watchers.is_empty() {
            true => client.call(routes::REMOVE_RULE.at([owner, &rule.id])).await?,
            false if rule.has_more => {
                return Err(Failure::Usage(format!(
                    "the rule {:?} names these watchers too, and has parts that only XCAP can change: remove them there",
                    rule.id
                )));
            }
            false => client.call(routes::SET_RULE.at([owner, &rule.id]).body(&rule)).await?,
        });
    }
    Ok(changed)
}

fn plain(watcher: &str) -> &str {
    watcher.trim_prefix("sip:")
}

pub async fn list(client: &Client, args: ListArgs, out: &mut Output<'_>) -> Result<(), Failure> {
    let ListArgs { uri, entries, set, remove } = args;
    if ["add", "set", "show", "remove"].contains(&&*uri) && !entries.is_empty() {
        return Err(Failure::Usage(format!(
            "`list` has no command {uri:?}; write `list ADDRESS ENTRY...`, or {uri}@DOMAIN for a list of that name"
        )));
    }
    let uri = in_only_domain(client, uri).await?;
    if remove {
        let before = client.call(routes::LIST.at([&uri])).await;
        client.call(routes::REMOVE_LIST.at([&uri])).await?;
        if before.map_or_else(
            |failure| matches!(failure, Failure::Refused { status: 404, .. }),
            |list| list.entries.is_empty(),
        ) {
            super::warn(&format!("{uri} had no entries; check how the address is written"));
        }
        let removed = List { list: uri, ..List::default() };
        return out.answer(&removed, |list| format!("removed {}\n", printable(&list.list)));
    }
    let list = match set {
        Some(file) => {
            let list = super::list_file::read(&super::calls::text(&file)?);
            let list = list.map_err(|reason| Failure::Usage(format!("{}: {reason}", file.display())))?;
            client.call(routes::SET_LIST.at([&uri]).body(&list)).await?
        }
        None if entries.is_empty() => {
            client.call(routes::LIST.at([&uri]).query(&ListQuery { names: true })).await?
        }
        None => {
            let list = List { entries, ..List::default() };
            client
                .call(routes::SET_LIST.at([&uri]).query(&SetListQuery { warning: true }).body(&list))
                .await?
        }
    };
    super::warn(&list.warning);
    out.answer(&list, |list| {
        let line = |entry: &String| match list.names.get(entry) {
            Some(name) => format!("  {} <{}>\n", printable(name), printable(entry)),
            None => format!("  {}\n", printable(entry)),
        };
        let entries: String = list.entries.iter().map(line).collect();
        let unit = if list.entries.len() == 1 { "entry" } else { "entries" };
        format!("{} with {} {unit}\n{entries}", printable(&list.list), list.entries.len())
    })
}

pub async fn explain(client: &Client, args: Explain, out: &mut Output<'_>) -> Result<(), Failure> {
    let (watcher, presentity) =
        (address(client, args.watcher).await?, address(client, args.presentity).await?);
    let query = ExplainQuery { watcher, presentity, event: args.event.clone() };
    let found = client.call(routes::EXPLAIN.query(&query)).await?;
    out.answer(&found, |found| view_explanation(found, &args.event))
}

/// Returns a valid id that is the same for the same watchers: an XML name.
fn id(watchers: &[String]) -> String {
    let names = watchers.iter().map(|name| plain(name));
    let safe = |character: char| match character {
        '*' => "all".to_owned(),
        '-' | '.' => character.to_string(),
        _ if character.is_ascii_alphanumeric() => character.to_string(),
        '@' => "_at_".to_owned(),
        other => format!("_{:x}", u32::from(other)),
    };
    let names = names.map(|name| name.chars().map(safe).collect()).collect::<Vec<String>>();
    let id = format!("for_{}", names.join("_and_"));
    match &names[..] {
        // The id is part of a URL.
        [first, others @ ..] if id.len() > MAX_ID => {
            format!("for_{first}_and_{}_more_{:x}", others.len(), placement::hash(id.as_bytes()))
        }
        _ => id,
    }
}

fn view_rules(Rules { owner, rules, from_client, .. }: &Rules) -> String {
    let origin = match from_client {
        true => {
            "\nAn XCAP client stored these rules: with `manager.confirm_unlisted_watchers`, watchers whom no rule matches wait.\n"
        }
        false => "",
    };
    if rules.is_empty() && !from_client {
        return format!(
            "{} has no rules: every watcher that billing accepts sees everything",
            printable(owner)
        );
    }
    let mut table =
        Table::new([("WATCHERS", Left), ("HANDLING", Left), ("SHOWS", Left), ("WHEN", Left), ("RULE", Left)]);
    for rule in rules {
        let except = rule.except.iter().map(|one| format!("not {one}"));
        let watchers: Vec<_> = rule.watchers.iter().cloned().chain(except).collect();
        let spheres = rule.spheres.iter().map(|sphere| format!("sphere {sphere}"));
        let times = [("from", &rule.from), ("until", &rule.until)].into_iter();
        let times = times.filter(|(_, at)| !at.is_empty()).map(|(word, at)| format!("{word} {at}"));
        let more = rule.has_more.then(|| "more by XCAP".to_owned());
        table.row([
            if watchers == ["*"] {
                "everybody".to_owned()
            } else {
                super::view::or_dash(watchers.join(", "))
            },
            rule.handling.to_string(),
            super::view::or_dash(rule.shows.as_deref().unwrap_or_default().join(", ")),
            super::view::or_dash(spheres.chain(times).chain(more).collect::<Vec<_>>().join(", ")),
            rule.id.clone(),
        ]);
    }
    format!("{}\n\n{}{origin}", printable(owner), table.render())
}

fn view_explanation(found: &Explanation, event: &str) -> String {
    let rules = found.rules.join(", ");
    let because = match found.decided_by {
        ExplainedCause::OwnState => "everybody sees their own state".to_owned(),
        ExplainedCause::Tenant => "the two belong to different tenants".to_owned(),
        ExplainedCause::Suspended => {
            "the tenant of one or both is suspended; see `vedette ctl tenant`".to_owned()
        }
        ExplainedCause::Billing if found.handling == RuleHandling::Confirm => {
            "billing requires that a rule of the presentity allows it".to_owned()
        }
        ExplainedCause::Billing => "billing refuses it".to_owned(),
        _ if rules.is_empty() && found.handling == RuleHandling::Confirm => {
            "no rule matches, and an XCAP client stored the presentity's rules".to_owned()
        }
        ExplainedCause::Rule => format!("of the presentity's rules: {rules}"),
        ExplainedCause::DefaultRule => format!("of the domain's rules: {rules}"),
        _ => "no rule matches".to_owned(),
    };
    let mut text = format!(
        "{} sees {} as: {}\n{}, because {because}\n",
        printable(&found.watcher),
        printable(&found.presentity),
        found.status,
        found.handling,
    );
    text += &super::tenant::findings_text(&found.tenant_findings);
    if found.subscriptions.is_empty() {
        text += &format!("\nThere is no subscription to the event {}.", printable(event));
        if event != "dialog" {
            text += " That of a BLF key is shown with --event dialog.";
        }
        text += "\nA refused subscription is in the log of the managers.\n";
    } else {
        let head = [
            ("SUBSCRIPTION", Left),
            ("STATE", Left),
            ("EXPIRES", Right),
            ("NODE", Left),
            ("LAST NOTIFY", Left),
        ];
        let mut table = Table::new(head);
        for subscription in &found.subscriptions {
            let kind = if subscription.is_list { " (list)" } else { "" };
            table.row([
                format!("{}{kind}", subscription.call_id),
                subscription.state.to_string(),
                span(subscription.expires.into()),
                subscription.owner_name.clone(),
                super::view::or_dash(subscription.last_notify.clone()),
            ]);
        }
        text += &format!("\n{}", table.render());
    }
    let sources =
        http_api::json::Sources { presentity: found.presentity.clone(), sources: found.sources.clone() };
    text + "\n" + &super::view::sources(&sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rule_about_the_same_watchers_has_the_same_valid_id() {
        let of = |names: &[&str]| id(&names.iter().map(ToString::to_string).collect::<Vec<_>>());

        assert_eq!(of(&["sip:bob@lab.test"]), of(&["bob@lab.test"]));
        assert_eq!(of(&["*@lab.test"]), "for_all_at_lab.test");
        assert_ne!(of(&["b_b@lab.test"]), of(&["b@b@lab.test"]));
        assert!(of(&["bob@lab.test"; 2_000]).len() < 100);
    }

    #[test]
    fn watchers_are_sent_one_by_one_and_a_doubtful_name_as_it_was_typed() {
        let text = "sip:*@Partner.test,bob;101-102, john.doe";

        assert_eq!(
            for_server(text, "x").unwrap(),
            ["*@partner.test", "sip:bob@x", "sip:101@x", "sip:102@x", "john.doe"]
        );
        assert_eq!(spellings(text, "x").unwrap()[4], "sip:john.doe@x");
    }
}
