//! The people whom a browser shows first. They are kept in a cookie, so a token has favourites too.

use api::error::{ApiError, ApiResult};
use api::server::base_path::BasePath;
use axum::http::{HeaderMap, HeaderValue, header};
use placement::PresentityKey;

const COOKIE: &str = "vedette_favourites";
const MAX_FAVOURITES: usize = 50;
/// Browsers drop a cookie of more than 4,096 bytes.
const MAX_COOKIE_BYTES: usize = 3_800;
/// The longest time for which browsers keep a cookie, in seconds.
const COOKIE_AGE: u64 = 400 * 86_400;

/// Returns the main addresses in the cookie.
pub fn favourites(headers: &HeaderMap) -> Vec<String> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
    let value =
        cookies.find_map(|cookie| cookie.trim().strip_prefix(COOKIE)?.strip_prefix('=')).unwrap_or_default();
    let addresses = form_urlencoded::parse(value.as_bytes())
        .filter_map(|(address, _)| PresentityKey::read(&address).ok());
    addresses.map(|address| address.to_string()).take(MAX_FAVOURITES).collect()
}

pub fn cookie(favourites: &[String], is_https: bool) -> ApiResult<HeaderValue> {
    let escaped =
        favourites.iter().map(|address| form_urlencoded::byte_serialize(address.as_bytes()).collect());
    let value = escaped.collect::<Vec<String>>().join("&");
    let too_many = || {
        let error = reasons::colleague_favourites(&favourites.len());
        ApiError::bad_request(error, reasons::colleague_remove())
    };
    if favourites.len() > MAX_FAVOURITES || value.len() > MAX_COOKIE_BYTES {
        return Err(too_many());
    }
    let path = BasePath::current();
    let secure = if is_https { "; Secure" } else { "" };
    let cookie = format!(
        "{COOKIE}={value}; Path={path}/reception; Max-Age={COOKIE_AGE}; HttpOnly; SameSite=Lax{secure}"
    );
    HeaderValue::from_str(&cookie).map_err(|_| too_many())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn favourites_return_from_their_cookie() {
        let chosen = ["+4930123@acme.test", "anna@acme.test"].map(str::to_owned);

        let set = cookie(&chosen, false).unwrap();

        let sent = format!("a=b; {}&no+address", set.to_str().unwrap().split(';').next().unwrap());
        assert_eq!(favourites(&HeaderMap::from_iter([(header::COOKIE, sent.parse().unwrap())])), chosen);
    }

    #[test]
    fn more_favourites_than_a_cookie_holds_are_refused() {
        assert!(cookie(&vec!["a@b.test".to_owned(); MAX_FAVOURITES + 1], false).is_err());
        assert!(cookie(&vec!["a".repeat(200); 20], false).is_err());
    }
}
