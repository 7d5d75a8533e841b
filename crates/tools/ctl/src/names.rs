//! Short names: `anna`, `101` or `"Anna Berg"` instead of an address. The server knows what a name means.
//!
//! A text with `@` or a scheme is never looked up. If the server cannot look a name up (an older release, an unfinished upgrade, no
//! right to read the directory), the command gets the text as it was typed.

use http_api::routes;

use crate::client::Client;
use crate::failure::Failure;

/// Returns the address of a user. Fails for an ambiguous name, for a name that is similar to others, and during an outage.
pub async fn address(client: &Client, text: String) -> Result<String, Failure> {
    if !is_short(&text) {
        return Ok(text);
    }
    match client.call(routes::NAME.at([&text])).await {
        Ok(found) => Ok(found.address),
        Err(failure) if failure.is_of_older_api() => Ok(text),
        Err(failure @ Failure::Refused { status: 400 | 404 | 503 | 504, .. }) => Err(failure),
        Err(failure @ Failure::Unreachable { .. }) => Err(failure),
        Err(_) => Ok(text),
    }
}

/// Like [`address`], for an argument that may also be a domain. A text with a dot is a domain unless a person has that name.
pub async fn address_or_domain(client: &Client, text: String) -> Result<String, Failure> {
    if !is_short(&text)
        || domains(client).await.is_none_or(|all| all.iter().any(|domain| domain.eq_ignore_ascii_case(&text)))
    {
        return Ok(text);
    }
    if !text.contains('.') {
        return address(client, text).await;
    }
    match client.call(routes::NAME.at([&text])).await {
        Ok(found) if client.call(routes::PERSON.at([&found.address])).await.is_ok() => Ok(found.address),
        _ => Ok(text),
    }
}

/// Returns the address for a name that no person has, such as that of a list or a new person: the name in the only domain.
pub async fn in_only_domain(client: &Client, text: String) -> Result<String, Failure> {
    if !is_short(&text) {
        return Ok(text);
    }
    match domains(client).await.as_deref() {
        Some([only]) => Ok(format!("{text}@{only}")),
        Some([first, ..]) => Err(Failure::Usage(format!(
            "{text:?} has no domain, and there are several: write it as {text}@{first}"
        ))),
        _ => Ok(text),
    }
}

/// Returns the remedy for a name that is not among the known names.
pub fn did_you_mean<'k>(name: &str, known: impl Iterator<Item = &'k str>, otherwise: &str) -> String {
    let closest = settings::closest(name, &known.collect::<Vec<_>>());
    closest.map_or(otherwise.to_owned(), |known| format!("did you mean {known}?"))
}

fn is_short(text: &str) -> bool {
    !text.trim().is_empty() && !text.contains(['@', ':', '*'])
}

/// Returns the domains that the token covers; `None` if the server does not tell them.
async fn domains(client: &Client) -> Option<Vec<String>> {
    Some(
        client
            .call(routes::TENANTS)
            .await
            .ok()?
            .tenants
            .into_iter()
            .flat_map(|tenant| tenant.domains)
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use axum::http::StatusCode;
    use axum::{Json, Router};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_server_that_cannot_look_names_up_gets_the_text_as_it_was_typed() {
        for (status, error) in
            [(404, "unknown_route"), (501, "finish the upgrade"), (401, "no token"), (403, "no right")]
        {
            let client = refusing(status, error).await;

            assert_eq!(address(&client, "anna".into()).await.unwrap(), "anna");
            assert_eq!(address_or_domain(&client, "lab".into()).await.unwrap(), "lab");
            assert_eq!(in_only_domain(&client, "team".into()).await.unwrap(), "team");
        }
    }

    #[tokio::test]
    async fn an_outage_is_not_blamed_on_the_name() {
        let client = refusing(503, "no majority").await;

        let failure = address(&client, "anna".into()).await.unwrap_err();

        assert_matches!(failure, Failure::Refused { status: 503, .. });
    }

    #[tokio::test]
    async fn only_a_text_without_a_domain_is_looked_up() {
        let client = refusing(404, "no person has the name").await;

        assert!(address(&client, "anna".into()).await.is_err());
        for text in ["anna@lab.test", "tel:+4930", "*@lab.test"] {
            assert_eq!(address(&client, text.into()).await.unwrap(), text);
        }
    }

    async fn refusing(status: u16, error: &'static str) -> Client {
        let refusal = async move || {
            (
                StatusCode::from_u16(status).unwrap(),
                Json(json!({ "code": error, "error": error, "hint": "" })),
            )
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        tokio::spawn(axum::serve(listener, Router::new().fallback(refusal)).into_future());
        client
    }
}
