//! The stored tokens of programs and screens. The secret of a new token is shown once.

use askama::Template;
use http_api::json::TokenRole;
use notation::DayEdge;
use proto::v1;

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Visit};
use crate::api::input::time;
use crate::error::ApiError;
use crate::pages::view::Moment;
use crate::pages::visitor::{Answer, Fields, Frame};

/// The tokens that the page shows, the newest first.
const MAX_TOKENS: usize = 500;
/// The roles, the least rights first. Only an operator is offered the last role.
static ROLES: [(TokenRole, &str); 5] = [
    (TokenRole::Screen, "Screen: only reads"),
    (TokenRole::User, "User: acts for one address"),
    (TokenRole::Reception, "Reception: reads and sets statuses"),
    (TokenRole::Administrator, "Administrator: the whole tenant"),
    (TokenRole::Operator, "Operator: everything"),
];

pub struct TokensEditor;

#[derive(Template)]
#[template(path = "admin/tokens.html")]
struct TokensPage<'a> {
    frame: Frame,
    form: Form,
    search: &'a str,
    tokens: Vec<Token>,
    left_out: usize,
    roles: &'static [(TokenRole, &'static str)],
}

struct Token {
    id: String,
    name: String,
    role: TokenRole,
    scope: String,
    sees_colleagues: bool,
    maker: String,
    began: Moment,
    ends: Option<Moment>,
}

impl Editor for TokensEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let search = visit.query.get("search");
        let all = visit.service().credentials.tokens(visit.caller()).await?;
        let words = search.to_lowercase();
        let is_found = |token: &Token| {
            let text = format!("{} {} {}", token.name, token.role, token.scope).to_lowercase();
            words.split_whitespace().all(|word| text.contains(word))
        };
        let mut tokens: Vec<_> = all.into_iter().rev().map(Token::of).filter(is_found).collect();
        let left_out = tokens.len().saturating_sub(MAX_TOKENS);
        tokens.truncate(MAX_TOKENS);
        let roles = &ROLES[..ROLES.len() - usize::from(!visit.is_operator())];
        answer(form, |form| TokensPage {
            frame: visit.visitor.frame(),
            form,
            search,
            tokens,
            left_out,
            roles,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> Result<Outcome, ApiError> {
        let (service, caller) = (visit.service(), visit.caller());
        if let Some(id) = fields.all("revoke").next() {
            let revoked = service.credentials.revoke_token(caller, id).await?;
            let warning =
                service.credentials.tokens_left_by(caller, people::Maker::Token(&revoked.key)).await;
            return Ok(Outcome::warned(Done::Revoked, &warning, "/admin/tokens", &[]));
        }
        let unknown = || ApiError::bad_request(format!("{:?} is no role", fields.get("role")), "choose one");
        let role = people::role_of(fields.get("role")).ok_or_else(unknown)?;
        let scope = match fields.get("scope") {
            user if role == v1::Role::User && !user.is_empty() => {
                service.addresses.user_for(caller, user)?.to_string()
            }
            scope => scope.to_owned(),
        };
        let ends = match fields.get("ends") {
            "" => 0,
            // 0 would mean no end.
            day => time("Last day", day, DayEdge::End)?.max(1),
        };
        let credential = v1::Pass {
            name: fields.get("name").to_owned(),
            role: role.into(),
            scope,
            ends,
            sees_colleagues: !fields.get("colleagues").is_empty(),
            ..Default::default()
        };
        // The page shows the end of the token in its list.
        let (new, _) = service.credentials.add_token(caller, credential).await?;
        let notice = format!("Copy the token “{}” now. It is not shown again.", new.credential.name);
        Ok(Outcome::secret(notice, new.secret))
    }
}

impl Token {
    fn of(credential: v1::Pass) -> Token {
        Token {
            id: people::credential_id(&credential),
            role: people::role_name(credential.role()).into(),
            name: credential.name,
            scope: if credential.address.is_empty() { credential.scope } else { credential.address },
            sees_colleagues: credential.sees_colleagues,
            maker: credential.origin,
            began: Moment::of(credential.began),
            ends: (credential.ends > 0).then(|| Moment::of(credential.ends)),
        }
    }
}
