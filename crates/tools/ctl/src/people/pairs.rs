//! `vedette ctl people pairs`: the people whom two sources may have added twice.

use http_api::json::{PersonCard, PersonPair, PersonPairs, UnpairedPeople, UnpairedPerson};
use http_api::routes;

use crate::client::Client;
use crate::failure::Failure;
use crate::output::Output;
use crate::table::Align::{Left, Whole};
use crate::table::{Table, printable};
use crate::view::or_dash;
use crate::{names, terminal};

/// The pairs in one request of the API.
const MAX_PAIRS: usize = 100;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Merge these pairs, such as anna.berg=101
    #[arg(value_name = "PERSON=NUMBER")]
    pairs: Vec<String>,
    /// Merge all suggested pairs
    #[arg(long, conflicts_with = "pairs")]
    accept: bool,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let pairs = if args.accept {
        merge_suggested(client, args.yes).await?
    } else if !args.pairs.is_empty() {
        merge_typed(client, &args.pairs, args.yes).await?
    } else {
        return out.answer(&client.call(routes::PAIRS.at([])).await?, list);
    };
    out.answer(&PersonPairs { pairs }, |merged| format!("pairs merged: {}", merged.pairs.len()))
}

async fn merge_typed(client: &Client, texts: &[String], yes: bool) -> Result<Vec<PersonPair>, Failure> {
    let mut pairs = Vec::new();
    let mut shown = String::new();
    for typed in texts {
        let Some((person, entry)) = typed.rsplit_once('=') else {
            return Err(Failure::Usage(format!("{typed:?} is no pair: write it as anna.berg=101")));
        };
        let person = names::address(client, person.to_owned()).await?;
        shown += &printable(&format!("{person} and {entry}"));
        shown.push('\n');
        pairs.push(PersonPair { person, entry: entry.to_owned(), ..PersonPair::default() });
    }
    merge(client, &pairs, &shown, yes).await?;
    Ok(pairs)
}

async fn merge_suggested(client: &Client, yes: bool) -> Result<Vec<PersonPair>, Failure> {
    let mut merged = Vec::new();
    loop {
        let mut unpaired = client.call(routes::PAIRS.at([])).await?;
        // The list is limited, and begins with the suggestions.
        let may_have_more = unpaired.people.len() < unpaired.people_count as usize
            && unpaired.people.last().is_some_and(|row| row.suggestion.is_some());
        unpaired.people.retain(|row| row.suggestion.is_some());
        let pairs: Vec<_> = unpaired.people.iter().filter_map(UnpairedPerson::suggested_pair).collect();
        merge(client, &pairs, &people_table(&unpaired.people), yes).await?;
        merged.extend(pairs);
        if !may_have_more {
            return Ok(merged);
        }
    }
}

async fn merge(client: &Client, pairs: &[PersonPair], shown: &str, yes: bool) -> Result<(), Failure> {
    if !yes && !pairs.is_empty() {
        terminal::confirm(&format!("{}\n\nMerge these pairs? This cannot be undone.", shown.trim_end()))?;
    }
    for part in pairs.chunks(MAX_PAIRS) {
        client.call(routes::MERGE_PAIRS.body(&PersonPairs { pairs: part.to_vec() })).await?;
    }
    Ok(())
}

fn list(unpaired: &UnpairedPeople) -> String {
    let mut parts = vec![format!("People without a number: {}", unpaired.people_count)];
    if !unpaired.people.is_empty() {
        parts.push(people_table(&unpaired.people));
    }
    // Alone, this count would suggest a fault in every company whose people come from its PBX.
    if unpaired.people_count > 0 {
        parts.push(format!("Numbers without a person: {}", unpaired.entries_count));
    }
    if !unpaired.people.is_empty() && !unpaired.entries.is_empty() {
        parts.push(cards_table(&unpaired.entries));
        parts.push("--accept merges all suggestions, and PERSON=NUMBER any other pair.".to_owned());
    }
    if !unpaired.sharing_mail.is_empty() {
        parts.push(
            "These people share a mail address, which log-ins and connectors use for at most one of them:"
                .to_owned(),
        );
        parts.push(cards_table(&unpaired.sharing_mail));
    }
    parts.iter().map(|part| part.trim_end()).collect::<Vec<_>>().join("\n\n")
}

fn people_table(people: &[UnpairedPerson]) -> String {
    let mut table = Table::new([
        ("PERSON", Whole),
        ("NAME", Left),
        ("SUGGESTION", Whole),
        ("ITS NAME", Left),
        ("ITS MAIL ADDRESS", Whole),
    ]);
    for UnpairedPerson { person, suggestion } in people {
        let entry = suggestion.clone().unwrap_or_default();
        table.row(
            [person.address.clone(), person.name.clone(), entry.address, entry.name, entry.email]
                .map(or_dash),
        );
    }
    table.render()
}

fn cards_table(cards: &[PersonCard]) -> String {
    let mut table = Table::new([("ADDRESS", Whole), ("NAME", Left), ("MAIL ADDRESS", Whole)]);
    for card in cards {
        table.row([card.address.clone(), card.name.clone(), card.email.clone()].map(or_dash));
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::extract::State;
    use axum::routing::get;
    use axum::{Json, Router};

    use super::*;

    const MAX_LISTED: usize = 150;

    #[tokio::test]
    async fn accept_merges_the_suggestions_beyond_the_listed_ones() {
        let suggestions = 2 * MAX_LISTED + 10;
        let remaining = Arc::new(AtomicUsize::new(suggestions));
        let routes = Router::new().route("/v1/pairs", get(listed).post(merged)).with_state(remaining.clone());
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, routes).into_future());
        let client = Client::new(&api).unwrap().with_token("secret".into());

        let pairs = merge_suggested(&client, true).await.unwrap();

        assert_eq!(pairs.len(), suggestions);
        assert_eq!(remaining.load(Ordering::Relaxed), 0);
    }

    async fn listed(State(remaining): State<Arc<AtomicUsize>>) -> Json<UnpairedPeople> {
        let count = remaining.load(Ordering::Relaxed);
        let row =
            || UnpairedPerson { person: PersonCard::default(), suggestion: Some(PersonCard::default()) };
        let people = std::iter::repeat_with(row).take(count.min(MAX_LISTED)).collect();
        Json(UnpairedPeople { people, people_count: count as u32, ..UnpairedPeople::default() })
    }

    async fn merged(State(remaining): State<Arc<AtomicUsize>>, sent: Json<PersonPairs>) -> Json<PersonPairs> {
        remaining.fetch_sub(sent.pairs.len(), Ordering::Relaxed);
        sent
    }
}
