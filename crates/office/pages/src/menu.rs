//! The pages that each role may open, and the page on which it lands after the log-in.

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::clients::tokens::TokenId;

use super::language::t;
use super::session::escape;

/// An entry of the menu, or a tab.
pub struct MenuLink {
    pub path: String,
    pub label: String,
    pub is_current: bool,
}

/// An entry of the menu, which leads to the first of its pages.
struct Section {
    /// The id of its text.
    label: &'static str,
    audience: Audience,
    /// The path of each page, and the id of its tab's text. A page without an id has no tab.
    pages: &'static [(&'static str, &'static str)],
}

#[derive(Clone, Copy)]
enum Audience {
    Everybody,
    AdministratorsAndOperators,
    Administrators,
    Operators,
}

const OVERVIEW: &str = "/operator/overview";
const SECTIONS: &[Section] = &[
    Section {
        label: "menu-colleagues",
        audience: Audience::Everybody,
        pages: &[("/reception", ""), ("/wall", ""), ("/operator/person", "")],
    },
    Section {
        label: "menu-customers",
        audience: Audience::Operators,
        pages: &[("/operator/customers", ""), ("/admin/tenant", "")],
    },
    Section {
        label: "menu-people",
        audience: Audience::AdministratorsAndOperators,
        pages: &[
            ("/admin", "admin-tab-directory"),
            ("/admin/import", "admin-tab-import"),
            ("/admin/invitations", "admin-tab-invitations"),
            ("/admin/chart", "admin-tab-chart"),
            ("/admin/person", ""),
            ("/admin/pairs", ""),
        ],
    },
    Section {
        label: "menu-telephony",
        audience: Audience::AdministratorsAndOperators,
        pages: &[
            ("/admin/pbx", "admin-tab-pbx"),
            ("/admin/lists", "admin-tab-lists"),
            ("/admin/rules", "admin-tab-rules"),
            ("/operator/why", "admin-tab-why"),
            ("/operator/subscriptions", "admin-tab-subscriptions"),
        ],
    },
    Section {
        label: "menu-integrations",
        audience: Audience::AdministratorsAndOperators,
        pages: &[
            ("/admin/connectors", "admin-tab-connectors"),
            ("/admin/login", "admin-tab-login"),
            ("/admin/scim", "admin-tab-scim"),
            ("/admin/tokens", "admin-tab-tokens"),
        ],
    },
    Section { label: "menu-company", audience: Audience::Administrators, pages: &[("/admin/tenant", "")] },
    Section {
        label: "menu-audit",
        audience: Audience::AdministratorsAndOperators,
        pages: &[("/admin/audit", "")],
    },
    Section {
        label: "menu-system",
        audience: Audience::Operators,
        pages: &[(OVERVIEW, "admin-tab-overview"), ("/operator/cluster", "admin-tab-cluster")],
    },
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

/// Returns the main menu. `open` is the path of the open page, with its query.
pub fn sections(caller: &Caller, open: &str) -> Vec<MenuLink> {
    let link = |section: &Section| MenuLink {
        path: with_domain(section.pages[0].0, open),
        label: t(section.label).to_string(),
        is_current: section.has(open),
    };
    SECTIONS.iter().filter(|section| section.is_for(caller)).map(link).collect()
}

/// Returns the tabs of the section that the open page belongs to.
pub fn pages_of_section(caller: &Caller, open: &str) -> Vec<MenuLink> {
    let current = SECTIONS.iter().filter(|section| section.is_for(caller) && section.has(open));
    let tabs = current.flat_map(|section| section.pages).filter(|(_, label)| !label.is_empty());
    let link = |&(path, label): &(&str, &'static str)| MenuLink {
        path: with_domain(path, open),
        label: t(label).to_string(),
        is_current: is_page(open, path),
    };
    tabs.map(link).collect()
}

/// Returns whether a path, with or without a query, is a page or below that page.
pub fn is_within(path: &str, page: &str) -> bool {
    path.strip_prefix(page).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
}

fn administers(caller: &Caller) -> bool {
    matches!(caller.rights, Some(Rights::Everything | Rights::Domains(_)))
}

impl Section {
    fn is_for(&self, caller: &Caller) -> bool {
        match self.audience {
            Audience::Everybody => caller.rights.is_some(),
            Audience::AdministratorsAndOperators => administers(caller),
            Audience::Administrators => matches!(caller.rights, Some(Rights::Domains(_))),
            Audience::Operators => caller.rights == Some(Rights::Everything),
        }
    }

    fn has(&self, open: &str) -> bool {
        self.pages.iter().any(|(path, _)| is_page(open, path))
    }
}

fn is_page(open: &str, page: &str) -> bool {
    // The pages of other sections are below `/admin`.
    if page == "/admin" { open.split('?').next() == Some(page) } else { is_within(open, page) }
}

/// Adds the domain of the open page to a path, so that an operator stays with one customer.
fn with_domain(path: &str, open: &str) -> String {
    let (_, query) = open.split_once('?').unwrap_or_default();
    match form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "domain") {
        Some((_, domain)) => format!("{path}?domain={}", escape(&domain)),
        None => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::{Holder, Role};

    use super::*;

    #[test]
    fn each_role_has_its_own_first_page_and_menu() {
        for (role, address, first, menu) in [
            (Role::User, "a@a.test", "/me", "Colleagues"),
            (Role::Screen, "", "/wall", "Colleagues"),
            (Role::Reception, "a@a.test", "/reception", "Colleagues"),
            (
                Role::Administrator,
                "",
                "/admin",
                "Colleagues, People, Telephony, Integrations, Company, Audit log",
            ),
            (
                Role::Operator,
                "",
                OVERVIEW,
                "Colleagues, Customers, People, Telephony, Integrations, Audit log, System",
            ),
        ] {
            let caller = caller(role, address);

            let labels = Vec::from_iter(sections(&caller, "/me").into_iter().map(|link| link.label));

            assert_eq!(labels.join(", "), menu);
            assert_eq!(home(&caller), first);
            assert_eq!(
                landing(&caller, "/admin?x"),
                if menu.contains("People") { "/admin?x" } else { first }
            );
        }
    }

    #[test]
    fn one_entry_and_one_tab_are_current_and_keep_the_domain() {
        let operator = caller(Role::Operator, "");
        let open = "/admin/lists?list=team&domain=acme";

        let links = sections(&operator, open).into_iter().chain(pages_of_section(&operator, open));

        let current = Vec::from_iter(links.filter(|link| link.is_current).map(|link| link.path));
        assert_eq!(current, ["/admin/pbx?domain=acme", "/admin/lists?domain=acme"]);
    }

    fn caller(role: Role, address: &str) -> Caller {
        let holder = Holder {
            role: role.into(),
            address: address.into(),
            domains: vec!["a.test".into()],
            ..Holder::default()
        };
        Caller::at("192.0.2.1:9".parse().unwrap()).holding(&holder).unwrap()
    }
}
