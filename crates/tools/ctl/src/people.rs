//! `vedette ctl people`: the people of the directory.

pub mod import;
mod pairs;
mod text_flags;

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use http_api::json::{
    Erased, MergeWith, Merged, NewExtension, People, Person, PersonInvited, PersonRole, PersonSessions,
    PersonState, SetPerson,
};
use http_api::query::{PeopleSearch, TableFormat};
use http_api::routes;
use url::Url;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::Align::{Left, Whole};
use super::table::{Table, printable};
use super::view::{fields, moment, or_dash, span};
use super::{list_flag, names, path_flag, secret, terminal, warn};

/// The people in one answer of the API.
const PAGE: u32 = 1000;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl people search berg --department Sales
  vedette ctl people add 120 --name 'Anna Berg' --email anna@example.com --sip-password
  vedette ctl people set 'Anna Berg' --role reception
  vedette ctl people set 120 --blocked
  vedette ctl people import extensions.csv --preview
  vedette ctl people export > people.csv
  vedette ctl people invite 120
  vedette ctl people renumber 120 205
  vedette ctl people questions --different 104
  vedette ctl people merge 102 ben.roth --preview
  vedette ctl people pairs --accept
  vedette ctl people erase 120

A PERSON is an address, a user, a number or the whole name.")]
pub struct Args {
    #[command(subcommand)]
    step: Option<Step>,
}

#[derive(Debug, clap::Subcommand)]
enum Step {
    /// List people by department and name
    List(Filter),
    /// List the people who have each word in their name, department or addresses
    Search {
        #[arg(required = true, value_name = "WORD")]
        words: Vec<String>,
        #[command(flatten)]
        filter: Filter,
    },
    /// Show a person, with the registered phones
    Show { person: String },
    /// Add a person
    Add {
        /// The main address; without a domain if there is only one
        address: String,
        #[command(flatten)]
        fields: Fields,
    },
    /// Change a person; an empty value removes a field
    Set {
        person: String,
        #[command(flatten)]
        fields: Fields,
        /// Remove the password of the pages and the identity at an OpenID provider, and end the sessions and invitations
        #[arg(long)]
        reset_login: bool,
    },
    /// Add and change people from a spreadsheet, the accounts or the PBX; nothing is changed if a row is refused
    Import(import::Args),
    /// List or answer the questions of imports: is this row a person whom Vedette knows? ROWS are their addresses
    #[command(alias = "question")]
    Questions(import::Answers),
    /// Merge two entries of the same person into one
    Merge {
        /// Its address stays, unless only the other entry has a number
        person: String,
        other: String,
        /// Show what would be kept, and change nothing
        #[arg(long, visible_alias = "dry-run")]
        preview: bool,
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
    /// List the people without a number beside the numbers without a person, or merge such pairs
    #[command(alias = "pair")]
    Pairs(pairs::Args),
    /// Give a person another extension. The person keeps role, log-in, rules, forwards and places in lists, but not the history
    Renumber {
        person: String,
        /// The new number or user name, in the same domain; with --swap also the first and last name of the colleague
        extension: String,
        /// Give the present extension to the person who has the new extension
        #[arg(long)]
        swap: bool,
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
    /// Print all people as CSV, or everything that is stored about one person as JSON
    Export { person: Option<String> },
    /// Print a link with which a person sets a password for the web pages
    Invite {
        person: String,
        /// The URL at which the person reaches the pages [default: that of the API]
        #[arg(long, value_name = "URL")]
        base_url: Option<Url>,
    },
    /// Invite all people who have no log-in, and print their links as CSV for a mail merge
    InviteAll(crate::invitations::InviteAll),
    /// List or end the sessions of a person's browsers
    #[command(alias = "session")]
    Sessions {
        person: String,
        /// End the session with this id
        #[arg(long, value_name = "ID")]
        end: Option<String>,
        /// End all sessions
        #[arg(long, conflicts_with = "end")]
        end_all: bool,
    },
    /// Erase a person with state, rules, forwards, messages, calendar, history and sessions, for good
    #[command(visible_aliases = ["remove", "delete"])]
    Erase {
        person: String,
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Default, clap::Args)]
struct Filter {
    /// Only the people of this department
    #[arg(long, value_name = "NAME")]
    department: Option<String>,
    /// Only the people with this status, such as away
    #[arg(long)]
    status: Option<String>,
    /// The maximum number of people [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
}

#[derive(Debug, clap::Args)]
struct Fields {
    #[command(flatten)]
    texts: text_flags::TextFlags,
    #[arg(long, ignore_case = true, value_parser = PossibleValuesParser::new(PersonRole::NAMES).map(PersonRole::from))]
    role: Option<PersonRole>,
    /// The aliases: other numbers and addresses of the person, separated by commas. They replace the present aliases
    #[arg(long, visible_alias = "numbers", value_name = "LIST")]
    addresses: Option<Vec<String>>,
    /// The SIP password; without a value it is asked for, or read from the standard input. It is not used with billing or an
    /// accounts file
    #[arg(long, value_name = "PASSWORD")]
    sip_password: Option<Option<String>>,
    /// Read the password of phones from a file
    #[arg(long, value_name = "FILE", conflicts_with = "sip_password", value_parser = path_flag())]
    sip_password_file: Option<PathBuf>,
    /// The digest username, if it is not the user of the address
    #[arg(long, value_name = "NAME")]
    login: Option<String>,
    /// Block the account, which stops its log-ins, forwards and phones; `no` unblocks it. If accounts come from billing or a file,
    /// block the phones there
    #[arg(long, value_name = "yes|no", num_args = 0..=1, default_missing_value = "yes", hide_possible_values = true, value_parser = clap::builder::BoolishValueParser::new())]
    blocked: Option<bool>,
    /// Whether the account is a PBX, which publishes for all users of its domain
    #[arg(long, value_name = "yes|no", num_args = 0..=1, default_missing_value = "yes", hide_possible_values = true, value_parser = clap::builder::BoolishValueParser::new())]
    publishes_for_domain: Option<bool>,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let address = async |person| names::address(client, person).await;
    match args.step.unwrap_or(Step::List(Filter::default())) {
        Step::List(filter) => out.answer(&find(client, None, filter).await?, list),
        Step::Search { words, filter } => {
            out.answer(&find(client, Some(&words.join(" ")), filter).await?, list)
        }
        Step::Show { person } => {
            let person = client.call(routes::PERSON.at([&address(person).await?])).await?;
            warn(&person.warning);
            out.answer(&person, show)
        }
        Step::Add { address, fields } => {
            let address = names::in_only_domain(client, address).await?;
            let person =
                client.call(routes::ADD_PERSON.body(&SetPerson { address, ..fields.read().await? })).await?;
            warn(&person.warning);
            out.answer(&person, show)
        }
        Step::Set { person, fields, reset_login } => {
            let (address, change) =
                (address(person).await?, SetPerson { reset_login, ..fields.read().await? });
            if change == SetPerson::default() {
                return Err(Failure::Usage(
                    "there is nothing to change: add a flag such as --name or --role".into(),
                ));
            }
            let person = client.call(routes::CHANGE_PERSON.at([&address]).body(&change)).await?;
            warn(&person.warning);
            out.answer(&person, show)
        }
        Step::Renumber { person, extension, swap, yes } => {
            let address = address(person).await?;
            if !yes {
                terminal::confirm(&format!(
                    "Give {address} the extension {extension}, and delete the history of both extensions?"
                ))?;
            }
            let change = NewExtension { to: extension, swap };
            let person = client.call(routes::RENUMBER_PERSON.at([&address]).body(&change)).await?;
            warn(&person.warning);
            out.answer(&person, show)
        }
        Step::Merge { person, other, preview, yes } => {
            let first = address(person).await?;
            let with = address(other).await?;
            let merge = async |preview| {
                client
                    .call(routes::MERGE_PEOPLE.at([&first]).body(&MergeWith { with: with.clone(), preview }))
                    .await
            };
            if !yes && !preview {
                terminal::confirm(&format!(
                    "{}\n\nMerge the two entries? This cannot be undone.",
                    merged(&merge(true).await?)
                ))?;
            }
            out.answer(&merge(preview).await?, merged)
        }
        Step::Pairs(args) => pairs::run(client, args, out).await,
        Step::Questions(answers) => import::questions(client, answers, out).await,
        Step::Import(args) => import::run(client, args, out).await,
        Step::Export { person: Some(person) } => {
            client.export(routes::EXPORT_PERSON.at([&address(person).await?]), out.writer).await
        }
        Step::Export { person: None } if out.as_json => {
            out.answer(&find(client, None, Filter::default()).await?, list)
        }
        Step::Export { person: None } => {
            let table = PeopleSearch { format: Some(TableFormat::Csv), ..PeopleSearch::default() };
            client.export(routes::PEOPLE.query(&table), out.writer).await
        }
        Step::Invite { person, base_url } => {
            out.answer(&invite(client, &address(person).await?, base_url).await?, invited)
        }
        Step::InviteAll(args) => crate::invitations::run(client, args, out).await,
        Step::Sessions { person, end: None, end_all: false } => {
            out.answer(&client.call(routes::SESSIONS.at([&address(person).await?])).await?, sessions)
        }
        Step::Sessions { person, end, .. } => {
            let address = address(person).await?;
            let ended = match &end {
                Some(id) => client.call(routes::END_SESSION.at([&address, id])).await?,
                None => client.call(routes::END_SESSIONS.at([&address])).await?,
            };
            let what = end.map_or("all sessions".to_owned(), |id| format!("the session {id}"));
            out.answer(&ended, |_| format!("ended {what} of {address}"))
        }
        Step::Erase { person, yes } => out.answer(&erase(client, person, yes).await?, erased),
    }
}

impl Fields {
    async fn read(self) -> Result<SetPerson, Failure> {
        Ok(SetPerson {
            role: self.role,
            addresses: list_flag(self.addresses),
            login: self.login,
            sip_password: secret::of_flags(
                "SIP password",
                self.sip_password,
                self.sip_password_file.as_deref(),
            )
            .await?,
            blocked: self.blocked,
            publishes_for_domain: self.publishes_for_domain,
            ..self.texts.change()
        })
    }
}

/// Reads all pages up to the limit.
async fn find(client: &Client, search: Option<&str>, filter: Filter) -> Result<People, Failure> {
    let (Filter { department, status, limit }, mut all) =
        (filter, People { next: Some(0), ..People::default() });
    let limit = limit.unwrap_or(u32::MAX);
    while let Some(offset) = all.next.filter(|offset| *offset < limit) {
        let query = PeopleSearch {
            search: search.map(str::to_owned),
            department: department.clone(),
            status: status.clone(),
            offset: Some(offset.to_string()),
            limit: Some(PAGE.min(limit - offset).to_string()),
            format: None,
        };
        let mut page = client.call(routes::PEOPLE.query(&query)).await?;
        all.people.append(&mut page.people);
        all = People { people: all.people, next: page.next.filter(|next| *next > offset), ..page };
    }
    let known = || all.departments.iter().flat_map(|known| [&*known.name, &*known.slug]);
    if let Some(name) = department
        .filter(|name| all.count == 0 && !known().any(|known| known.to_lowercase() == name.to_lowercase()))
    {
        warn(&format!(
            "no department has the name {name:?}; {}",
            names::did_you_mean(&name, known(), "`people list` shows them")
        ));
    }
    Ok(all)
}

pub async fn invite(client: &Client, address: &str, base_url: Option<Url>) -> Result<PersonInvited, Failure> {
    crate::invitations::check_base_url(client, base_url.as_ref())?;
    let mut invited = client.call(routes::INVITE.at([address])).await?;
    if let Some(base) = base_url {
        invited.link = format!("{}/invitation?code={}", base.as_str().trim_end_matches('/'), invited.code);
    }
    Ok(invited)
}

async fn erase(client: &Client, typed: String, is_confirmed: bool) -> Result<Erased, Failure> {
    let address = names::address(client, typed.clone()).await?;
    let person = match client.call(routes::PERSON.at([&address])).await {
        Ok(person) => person,
        // An address that is not in the directory may have state too.
        Err(Failure::Refused { status: 404, .. }) => Person { address: address.clone(), ..Person::default() },
        Err(failure) => return Err(failure),
    };
    let address = if is_confirmed {
        // Without the question an alias is sent as it is, so that the server refuses it.
        let user = sheets::typed_user(&typed).unwrap_or_default();
        let alias = person
            .addresses
            .into_iter()
            .find(|alias| alias.strip_prefix(&user).is_some_and(|rest| rest.starts_with('@')));
        alias.filter(|_| !person.address.starts_with(&format!("{user}@"))).unwrap_or(address)
    } else {
        let whom = if person.name.is_empty() {
            person.address.clone()
        } else {
            format!("{} <{}>", person.name, person.address)
        };
        terminal::confirm(&format!(
            "Erase {whom} with rules, forwards, messages, calendar and history, for good?"
        ))?;
        person.address
    };
    let erased = client.call(routes::ERASE_PERSON.at([&address])).await?;
    warn(&erased.warning);
    Ok(erased)
}

fn list(found: &People) -> String {
    if found.people.is_empty() {
        return "no people".to_owned();
    }
    let mut table = Table::new([
        ("NAME", Left),
        ("NUMBER", Whole),
        ("DEPARTMENT", Left),
        ("ADDRESS", Whole),
        ("ROLE", Left),
    ]);
    for person in &found.people {
        let role = [person.role.as_str(), unusual_state(person)].join(" ");
        table.row([
            or_dash(person.name.clone()),
            person.number.clone(),
            or_dash(person.department.clone()),
            person.address.clone(),
            role,
        ]);
    }
    let more = found.next.map(|_| format!("\n{} of {} people", found.people.len(), found.count));
    table.render() + &more.unwrap_or_default()
}

fn unusual_state(person: &Person) -> &'static str {
    match person.state {
        PersonState::Missing => "(missing)",
        PersonState::Erasing => "(being erased)",
        _ if person.blocked => "(blocked)",
        _ => "",
    }
}

fn merged(merged: &Merged) -> String {
    let effects: Vec<_> = merged.effects.iter().map(|effect| printable(effect).to_string()).collect();
    format!("{}\n\n{}", show(&merged.person).trim_end(), effects.join("\n"))
}

fn show(person: &Person) -> String {
    let those = |parts: &[(bool, String)]| {
        parts.iter().filter(|(holds, _)| *holds).map(|(_, text)| &**text).collect::<Vec<_>>().join(", ")
    };
    let account = those(&[
        (person.supplied, "from billing or the accounts file".into()),
        (person.has_sip_password, "with a SIP password".into()),
        (!person.login.is_empty(), format!("login {}", person.login)),
        (person.publishes_for_domain, "publishes for its domain".into()),
    ]);
    let closed = format!(
        "not by the SIP password, which another person may have; change it, then run `vedette ctl people set {} --role {}`",
        person.address, person.role
    );
    let login = those(&[
        (person.has_password, "a password".into()),
        (!person.issuer.is_empty(), person.issuer.clone()),
        (person.sip_login_closed, closed),
    ]);
    let phones =
        person.phones.iter().map(|phone| format!("{} for {}", phone.contact, span(phone.expires.into())));
    let mut lines =
        vec![("address", format!("{} {}", person.address, unusual_state(person)).trim_end().to_owned())];
    let mut texts = person.texts().into_iter().map(|(field, value)| (field.key, value));
    // The name stands before the numbers.
    lines.extend(texts.next());
    lines.extend([("number", person.number.clone()), ("addresses", person.addresses.join(", "))]);
    if !person.unapplied_address.is_empty() {
        lines.push(("not applied", format!("the identity provider has {}", person.unapplied_address)));
    }
    lines.extend(texts);
    lines.extend([
        ("role", person.role.to_string()),
        ("tenant", person.tenant.clone()),
        ("account", account),
        ("log-in", login),
        ("phones", phones.collect::<Vec<_>>().join(", ")),
    ]);
    fields(lines)
}

fn invited(invited: &PersonInvited) -> String {
    format!(
        "{}\n\nSend this link to {}. It works once, until {}.",
        printable(&invited.link),
        printable(&invited.address),
        moment(&invited.ends)
    )
}

fn sessions(PersonSessions { sessions }: &PersonSessions) -> String {
    if sessions.is_empty() {
        return "no sessions".to_owned();
    }
    let mut table =
        Table::new([("ID", Whole), ("LOG-IN", Left), ("CLIENT", Left), ("BEGAN", Whole), ("ENDS", Whole)]);
    for session in sessions {
        let ends = or_dash(session.ends.as_deref().map(moment).unwrap_or_default());
        table.row([
            session.id.clone(),
            session.login.clone(),
            session.client.clone(),
            moment(&session.began),
            ends,
        ]);
    }
    table.render()
}

fn erased(Erased { address, finished, .. }: &Erased) -> String {
    match finished {
        true => format!("erased {}", printable(address)),
        false => format!(
            "{} is being erased; `people show` finds the person until that is finished",
            printable(address)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_control_the_terminal_or_add_a_line() {
        let person = Person {
            address: "eve@lab.test".into(),
            name: "Eve\u{1b}[2J\nrole  operator".into(),
            ..Person::default()
        };

        assert_eq!(show(&person), "address  eve@lab.test\nname     Eve [2J role  operator\n");
        assert_eq!(list(&People { people: vec![person], ..People::default() }).lines().count(), 2);
    }
}
