//! The pages that each role may open, and the page on which it lands after the log-in.

use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::clients::tokens::TokenId;

/// An entry of a menu.
pub struct MenuLink {
    pub path: &'static str,
    pub label: &'static str,
    pub is_current: bool,
}

const OVERVIEW: &str = "/operator/overview";
const ADMINISTRATION: [(&str, &str); 10] = [
    ("/admin", "People"),
    ("/admin/import", "Import"),
    ("/admin/chart", "Day and week"),
    ("/admin/rules", "Default rules"),
    ("/admin/lists", "Lists"),
    ("/admin/connectors", "Connectors"),
    ("/admin/pbx", "PBX"),
    ("/admin/tokens", "Tokens"),
    ("/admin/audit", "Audit log"),
    ("/admin/tenant", "Tenant"),
];

/// Returns the page on which a caller lands.
pub fn home(caller: &Caller) -> &'static str {
    match (&caller.rights, caller.token) {
        (None, _) => "/login",
        (Some(Rights::User(_)), _) => "/me",
        (Some(Rights::Reception(_)), _) => "/reception",
        // Wallboards log in with the tenant's token of the settings.
        (Some(Rights::Screen(_)), _) | (Some(Rights::Domains(_)), Some(TokenId::Configured(_))) => "/wall",
        (Some(Rights::Domains(_)), _) => "/admin",
        (Some(Rights::Everything), _) => OVERVIEW,
    }
}

/// Returns `next`, or the first page if `next` is empty or for administrators only. The former person may have left it open.
pub fn landing<'a>(caller: &Caller, next: &'a str) -> &'a str {
    let is_closed = !administers(caller) && (is_within(next, "/admin") || is_within(next, "/operator"));
    if next.is_empty() || is_closed { home(caller) } else { next }
}

/// Returns the main menu. `path` is that of the open page.
pub fn sections(caller: &Caller, path: &str) -> Vec<MenuLink> {
    let administers = administers(caller);
    let pages = [
        (caller.own_address().is_some(), ("/me", "My status")),
        (administers || matches!(caller.rights, Some(Rights::Reception(_))), ("/reception", "Reception")),
        (caller.rights.is_some(), ("/wall", "Wallboard")),
        (administers, ("/admin", "Administration")),
        (
            administers,
            (if caller.rights == Some(Rights::Everything) { OVERVIEW } else { "/operator" }, "Operation"),
        ),
    ];
    links(permitted(pages), |own| is_within(path, own.trim_end_matches("/overview")))
}

/// Returns the menu of the section that `path` belongs to; most sections have no menu.
pub fn pages_of_section(caller: &Caller, path: &str) -> Vec<MenuLink> {
    let path = if is_within(path, "/admin/person") { "/admin" } else { path };
    let is_operator = caller.rights == Some(Rights::Everything);
    let operation = [
        (is_operator, (OVERVIEW, "Overview")),
        (true, ("/operator", "Extensions")),
        (true, ("/operator/subscriptions", "Subscriptions")),
        (is_operator, ("/operator/cluster", "Cluster")),
        (true, ("/operator/why", "Who sees what")),
    ];
    match caller.rights {
        Some(Rights::Everything | Rights::Domains(_)) if is_within(path, "/admin") => {
            links(ADMINISTRATION, |own| own == path)
        }
        Some(Rights::Everything | Rights::Domains(_)) if is_within(path, "/operator") => {
            links(permitted(operation), |own| own == path)
        }
        _ => Vec::new(),
    }
}

/// Returns whether a path, with or without a query, is a page or below that page.
pub fn is_within(path: &str, page: &str) -> bool {
    path.strip_prefix(page).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
}

fn administers(caller: &Caller) -> bool {
    matches!(caller.rights, Some(Rights::Everything | Rights::Domains(_)))
}

fn permitted<T>(pages: impl IntoIterator<Item = (bool, T)>) -> impl Iterator<Item = T> {
    pages.into_iter().filter_map(|(is_permitted, page)| is_permitted.then_some(page))
}

fn links(
    pages: impl IntoIterator<Item = (&'static str, &'static str)>,
    is_current: impl Fn(&str) -> bool,
) -> Vec<MenuLink> {
    pages.into_iter().map(|(path, label)| MenuLink { path, label, is_current: is_current(path) }).collect()
}

#[cfg(test)]
mod tests {
    use proto::v1::{Holder, Role};

    use super::*;

    #[test]
    fn each_role_has_its_own_first_page_and_menus() {
        for (role, address, first, menus) in [
            (Role::User, "a@a.test", "/me", "My status, Wallboard"),
            (Role::Screen, "", "/wall", "Wallboard"),
            (Role::Reception, "a@a.test", "/reception", "My status, Reception, Wallboard"),
            (
                Role::Administrator,
                "",
                "/admin",
                "Reception, Wallboard, Administration, Operation, Extensions, Subscriptions, Who sees what",
            ),
            (
                Role::Operator,
                "",
                OVERVIEW,
                "Reception, Wallboard, Administration, Operation, Overview, Extensions, Subscriptions, Cluster, Who sees what",
            ),
        ] {
            let holder = Holder {
                role: role.into(),
                address: address.into(),
                domains: vec!["a.test".into()],
                ..Holder::default()
            };
            let caller = Caller::at("192.0.2.1:9".parse().unwrap()).holding(&holder).unwrap();

            assert_eq!(
                landing(&caller, "/admin?x"),
                if menus.contains("Administration") { "/admin?x" } else { first }
            );
            let links =
                sections(&caller, "/operator").into_iter().chain(pages_of_section(&caller, "/operator"));

            assert_eq!(
                (home(&caller), &*links.map(|link| link.label).collect::<Vec<_>>().join(", ")),
                (first, menus)
            );
        }
    }
}
