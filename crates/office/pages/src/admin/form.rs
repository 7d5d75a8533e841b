//! What a page shows after one of its forms was sent: a notice, a secret, or the refusal with everything that was typed.

use std::borrow::Borrow;
use std::fmt::Display;

use api::error::ApiError;
use api::server::base_path::BasePath;
use askama::Template;
use axum::response::IntoResponse;
use http_api::json::PbxCheck;
use reasons::ClauseCode;

use super::link;
use crate::language::t;
use crate::visitor::{Answer, Fields, capitalised, explained, rendered, sentence};

#[derive(Default)]
pub struct Form {
    pub base: BasePath,
    /// Of the query; links keep it.
    pub domain: String,
    pub notice: String,
    /// The change is stored, and may not have the intended effect.
    pub warning: String,
    /// A token or a link that no later page shows.
    pub secret: String,
    pub problem: String,
    pub pbx_check: Option<PbxCheck>,
    /// Of a refused form. Passwords are kept too: an empty field would silently keep the stored password.
    typed: Fields,
    /// Gives the response its status.
    error: Option<ApiError>,
}

/// What follows a change.
pub enum Outcome {
    SeeOther(String),
    /// For what cannot stand in the address of a redirect.
    Show(Box<Form>),
}

/// The notice after a redirect. The address has only its name, so a link cannot put other words on a page.
#[derive(Clone, Copy)]
pub enum Done {
    Saved,
    Removed,
    Revoked,
    LoggedOut,
    Reset,
    Erased,
    AtPbx,
    Erasing,
    Returning,
    Unchecked,
    Renumbered,
    Merged,
}

/// The names and the ids of the texts, in the order of the variants.
const NOTICES: [(&str, &str); 12] = [
    ("saved", "admin-saved"),
    ("removed", "admin-done-removed"),
    ("revoked", "admin-done-revoked"),
    ("logged-out", "admin-done-logged-out"),
    ("reset", "admin-done-reset"),
    ("erased", "admin-done-erased"),
    ("at-pbx", "admin-done-at-pbx"),
    ("erasing", "admin-done-erasing"),
    ("returning", "admin-done-returning"),
    ("unchecked", "admin-done-unchecked"),
    ("renumbered", "admin-done-renumbered"),
    ("merged", "admin-done-merged"),
];

impl Form {
    /// Returns the state of a page that a browser has requested, perhaps after a redirect.
    pub fn after(query: &Fields) -> Form {
        let notice = NOTICES.iter().find(|(name, _)| *name == query.get("done"));
        let notice = notice.map(|&(_, id)| t(id).to_string()).unwrap_or_default();
        Form { domain: query.get("domain").to_owned(), ..Form::noting(notice) }
    }

    pub fn noting(notice: impl Into<String>) -> Form {
        Form { base: BasePath::current(), notice: notice.into(), ..Form::default() }
    }

    pub fn refused(typed: Fields, error: ApiError) -> Form {
        let reason = error.reason_and_remedy();
        let problem = if reason.has(ClauseCode::send_again) {
            sentence(&reason.without_last(ClauseCode::send_again))
        } else {
            explained(&error).1
        };
        Form { typed, problem: in_office_words(&problem), error: Some(error), ..Form::noting("") }
    }

    /// Returns the link to another page about the same domain.
    pub fn page(&self, path: &str) -> String {
        self.link(path, "", "")
    }

    /// Returns the same with a parameter.
    pub fn link(&self, path: &str, name: &str, value: impl AsRef<str>) -> String {
        format!("{}{}", self.base, link(path, &[(name, value.as_ref()), ("domain", &self.domain)]))
    }

    /// Returns a heading that also names the domain, if the page is about a domain.
    pub fn heading(&self, title: impl Display) -> String {
        if self.domain.is_empty() {
            return title.to_string();
        }
        t("admin-of-domain").with("title", title).with("domain", &self.domain).into()
    }

    /// Returns the value of a field: what was typed into a refused form, or else the stored value.
    pub fn value(&self, name: &str, stored: impl AsRef<str>) -> String {
        self.typed.all(name).next().unwrap_or(stored.as_ref()).to_owned()
    }

    /// Returns the attribute of an option of a `<select>`.
    pub fn selected(&self, name: &str, stored: impl AsRef<str>, option: impl AsRef<str>) -> &'static str {
        if self.value(name, stored) == option.as_ref() { " selected" } else { "" }
    }

    /// Returns the attribute of a checkbox in the form with the button `save`. A browser does not send an empty box.
    pub fn checked(&self, name: &str, stored: impl Borrow<bool>) -> &'static str {
        let is_typed = self.typed.get("do") == "save";
        if is_typed && !self.typed.get(name).is_empty() || !is_typed && *stored.borrow() {
            " checked"
        } else {
            ""
        }
    }

    /// Returns the same for one of several checkboxes with one name. `stored` has commas between its values.
    pub fn checked_among(
        &self,
        name: &str,
        stored: impl AsRef<str>,
        option: impl AsRef<str>,
    ) -> &'static str {
        let is_checked = if self.typed.get("do") == "save" {
            self.typed.all(name).any(|value| value == option.as_ref())
        } else {
            stored.as_ref().split(',').any(|value| value == option.as_ref())
        };
        if is_checked { " checked" } else { "" }
    }
}

/// Renders a page, with the status of the refusal if there is one.
pub fn answer<T: Template>(mut form: Form, page: impl FnOnce(Form) -> T) -> Answer {
    let error = form.error.take();
    let page = rendered(&page(form));
    Ok(match error {
        Some(error) => error.with_body(page),
        None => page.into_response(),
    })
}

impl Outcome {
    pub fn done(done: Done, path: &str, parameters: &[(&str, &str)]) -> Outcome {
        Outcome::SeeOther(link(path, &[parameters, &[("done", NOTICES[done as usize].0)]].concat()))
    }

    /// Redirects after a stored change, unless there is a warning to show.
    pub fn saved(warning: &str, path: &str, parameters: &[(&str, &str)]) -> Outcome {
        Outcome::warned(Done::Saved, warning, path, parameters)
    }

    /// Redirects as [`Self::done`] does, unless there is a warning to show.
    pub fn warned(done: Done, warning: &str, path: &str, parameters: &[(&str, &str)]) -> Outcome {
        match warning {
            "" => Outcome::done(done, path, parameters),
            _ => Outcome::Show(Box::new(Form {
                warning: in_office_words(&capitalised(warning)),
                ..Form::noting(t(NOTICES[done as usize].1))
            })),
        }
    }

    pub fn checked(form: Form, check: PbxCheck) -> Outcome {
        Outcome::Show(Box::new(Form { pbx_check: Some(check), ..form }))
    }

    pub fn secret(notice: String, secret: String) -> Outcome {
        Outcome::Show(Box::new(Form { secret, ..Form::noting(notice) }))
    }
}

/// Replaces the words of the API in a refusal. Typed values and the names of settings stand in quotes, and stay.
fn in_office_words(text: &str) -> String {
    const WORDS: [(&str, &str); 5] = [
        ("ask the operator", "ask your provider"),
        ("The tenant ", "The company "),
        (" tenant ", " company "),
        (" tenant:", " company:"),
        (" tenant;", " company;"),
    ];
    let mut parts: Vec<String> = text.split_inclusive(['"', '`']).map(str::to_owned).collect();
    for unquoted in parts.iter_mut().step_by(2) {
        for (of_api, of_office) in WORDS {
            *unquoted = unquoted.replace(of_api, of_office);
        }
    }
    parts.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_has_the_words_of_an_office_and_keeps_what_was_typed() {
        let error =
            ApiError::bad_request("tenant.test belongs to the tenant \"a tenant b\"", reasons::send_again());

        let form = Form::refused(Fields::default(), error);

        assert_eq!(form.problem, "tenant.test belongs to the company \"a tenant b\".");
    }

    #[test]
    fn a_suspended_company_is_referred_to_its_provider() {
        let refusal = catalogue::BadChange::suspended("a.test");
        let of_catalogue = ApiError::forbidden(refusal.fault.clone(), refusal.remedy.clone());
        let of_agent = ApiError::forbidden(refusal.reason(), reasons::ask_administrator());

        for error in [of_catalogue, of_agent] {
            let form = Form::refused(Fields::default(), error);

            assert_eq!(form.problem, "The service for a.test is suspended: ask your provider to resume it.");
        }
    }
}
