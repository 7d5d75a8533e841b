//! The frame around the content of every page.

use std::fmt::Display;

use askama::Template;

use super::language::{Language, LanguageChoice, Phrase, t};
use super::menu::MenuLink;

/// What the frame of every page shows.
#[derive(Default)]
pub struct Frame {
    /// The name of who logged in; empty for guests.
    pub name: String,
    /// The visitor has the page "Account".
    pub is_person: bool,
    /// The visitor has the page "My status".
    pub has_status: bool,
    /// The operator has opened a page of a suspended tenant.
    pub is_about_suspended: bool,
    pub menu: Vec<MenuLink>,
    pub submenu: Vec<MenuLink>,
    pub form_token: String,
    /// See [`Visitor::session_name`].
    pub session: String,
    /// The address of the live events; empty if the page has none.
    pub events: String,
    /// The page to return to after a choice of the language; empty if the page cannot be loaded again.
    pub path: String,
}

/// The language of the request, for templates.
impl Frame {
    pub fn t(&self, id: &'static str) -> Phrase {
        t(id)
    }

    pub fn language(&self) -> String {
        Language::current().tag().to_owned()
    }

    pub fn languages(&self) -> Vec<LanguageChoice> {
        Language::current().choices()
    }

    pub fn script_texts(&self) -> String {
        Language::current().script_texts().to_owned()
    }
}

/// The parts of `base.html` that are the same for all pages. With `include`, every page would compile its own copy of them.
impl Frame {
    pub fn assets(&self) -> impl Display {
        Assets
    }

    pub fn script_data(&self) -> impl Display {
        ScriptData { frame: self }
    }

    pub fn brand_and_menu(&self) -> impl Display {
        Menu { frame: self }
    }

    pub fn tabs(&self) -> impl Display {
        Submenu { frame: self }
    }

    pub fn language_choice(&self) -> impl Display {
        Languages { frame: self }
    }
}

#[derive(Template)]
#[template(path = "frame/assets.html")]
struct Assets;

#[derive(Template)]
#[template(path = "frame/script_data.html")]
struct ScriptData<'a> {
    frame: &'a Frame,
}

#[derive(Template)]
#[template(path = "frame/menu.html")]
struct Menu<'a> {
    frame: &'a Frame,
}

#[derive(Template)]
#[template(path = "frame/submenu.html")]
struct Submenu<'a> {
    frame: &'a Frame,
}

#[derive(Template)]
#[template(path = "frame/languages.html")]
struct Languages<'a> {
    frame: &'a Frame,
}
