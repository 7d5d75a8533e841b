//! The page for a mistyped address. The API answers all unknown paths, with JSON that a person cannot use.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_api::json::ErrorCode;
use http_api::names::ERROR_CODE;

use super::language::{Languages, t};
use super::language_choice;
use super::menu::is_within;
use super::secured;
use super::visitor::refusal_page;
use crate::brand::Brand;

/// Replaces the body of the API's refusal for a browser. Below `/v1` the JSON stays, because some HTTP libraries accept HTML first.
pub async fn explain(
    State((brand, languages)): State<(Arc<Brand>, Languages)>,
    request: Request,
    next: Next,
) -> Response {
    let wants_page = request
        .headers()
        .get(header::ACCEPT)
        .is_some_and(|accepted| accepted.as_bytes().starts_with(b"text/html"));
    if !wants_page || is_within(request.uri().path(), "/v1") {
        return next.run(request).await;
    }
    let language = language_choice::of_request(&languages, &request);
    let response = next.run(request).await;
    if response.headers().get(ERROR_CODE).is_none_or(|code| code != ErrorCode::UnknownRoute.as_str()) {
        return response;
    }
    let page = brand.within(|| language.within(|| refusal_page(t("error-not-found"), t("error-no-page"))));
    let (mut head, _) = response.into_parts();
    head.headers.remove(header::CONTENT_TYPE);
    head.headers.remove(header::CONTENT_LENGTH);
    secured((head, page).into_response()).await
}
