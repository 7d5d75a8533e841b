//! The stored tokens of screens, programs and SCIM. The secret of a new token is shown once.

use api::error::{ApiError, ApiResult};
use api::rest::input::time;
use askama::Template;
use notation::DayEdge;
use proto::v1::{self, Role};

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Visit};
use crate::frame::Frame;
use crate::language::{Phrase, t};
use crate::view::Moment;
use crate::visitor::{Answer, Fields};

/// The tokens that the page shows, the newest first.
const MAX_TOKENS: usize = 500;
/// The attribute of a SCIM user that has the extension.
const SCIM_EXTENSION: &str = "phoneNumbers[type eq \"extension\"].value";
/// The least rights first.
static PURPOSES: [Purpose; 8] = [
    Purpose { role: Role::Screen, title: "admin-tokens-screen", rights: "admin-tokens-screen-rights" },
    Purpose { role: Role::User, title: "admin-tokens-user", rights: "admin-tokens-user-rights" },
    Purpose {
        role: Role::Reception,
        title: "admin-tokens-reception",
        rights: "admin-tokens-reception-rights",
    },
    Purpose { role: Role::Pbx, title: "admin-tokens-pbx", rights: "admin-tokens-pbx-rights" },
    Purpose { role: Role::Scim, title: "admin-tokens-scim", rights: "admin-tokens-scim-rights" },
    Purpose { role: Role::Usage, title: "admin-tokens-usage", rights: "admin-tokens-usage-rights" },
    Purpose {
        role: Role::Administrator,
        title: "admin-tokens-administrator",
        rights: "admin-tokens-administrator-rights",
    },
    Purpose { role: Role::Operator, title: "admin-tokens-operator", rights: "admin-tokens-operator-rights" },
];

/// `for` in the query is the role of a new token; without it the page offers the roles.
pub struct TokensEditor;

/// The same page for the tokens of SCIM, with the steps that connect an identity provider.
pub struct ScimEditor;

#[derive(Template)]
#[template(path = "admin/tokens.html")]
struct TokensPage<'a> {
    frame: Frame,
    form: Form,
    title: Phrase,
    /// Only on the page of SCIM.
    scim_url: Option<String>,
    is_operator: bool,
    search: &'a str,
    tokens: Vec<Token>,
    left_out: usize,
    offers: Vec<&'static Purpose>,
    /// Of the form for a new token.
    purpose: Option<&'static Purpose>,
    scopes: Vec<String>,
}

/// A role, with the ids of its texts.
struct Purpose {
    role: Role,
    title: &'static str,
    rights: &'static str,
}

struct Token {
    id: String,
    name: String,
    purpose: String,
    scope: String,
    sees_colleagues: bool,
    sees_notes: bool,
    /// Only the operator may revoke the token.
    is_locked: bool,
    maker: String,
    began: Moment,
    ends: Option<Moment>,
}

impl Editor for TokensEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        show(visit, form, None).await
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        change(visit, fields, "/admin/tokens").await
    }
}

impl Editor for ScimEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        show(visit, form, Some(visit.visitor.base_url() + scim::ROOT)).await
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        change(visit, fields, "/admin/scim").await
    }
}

async fn show(visit: &Visit, form: Form, scim_url: Option<String>) -> Answer {
    let is_for_scim = scim_url.is_some();
    let search = visit.query.get("search");
    let mut all = visit.service().credentials.tokens(visit.caller()).await?;
    all.retain(|credential| !is_for_scim || credential.role() == Role::Scim);
    let words = search.to_lowercase();
    let is_found = |token: &Token| {
        let text = format!("{} {} {}", token.name, token.purpose, token.scope).to_lowercase();
        words.split_whitespace().all(|word| text.contains(word))
    };
    let mut tokens: Vec<_> = all.into_iter().rev().map(Token::of).filter(is_found).collect();
    let left_out = tokens.len().saturating_sub(MAX_TOKENS);
    tokens.truncate(MAX_TOKENS);
    let is_offered = |purpose: &&Purpose| match purpose.role {
        Role::Scim => is_for_scim,
        Role::Operator | Role::Usage => !is_for_scim && visit.is_operator() && form.domain.is_empty(),
        _ => !is_for_scim,
    };
    let offers: Vec<_> = PURPOSES.iter().filter(is_offered).collect();
    let chosen =
        offers.iter().copied().find(|purpose| is_for_scim || purpose.name() == visit.query.get("for"));
    let purpose = chosen.filter(|_| form.secret.is_empty());
    let scopes = if purpose.is_some() { scopes(visit).await? } else { Vec::new() };
    answer(form, |form| TokensPage {
        frame: visit.visitor.frame(),
        form,
        title: if is_for_scim { t("admin-tokens-scim") } else { t("admin-tokens-title") },
        scim_url,
        is_operator: visit.is_operator(),
        search,
        tokens,
        left_out,
        offers,
        purpose,
        scopes,
    })
}

/// Returns the tenants that the visitor covers, and the single domains of tenants that have several.
async fn scopes(visit: &Visit) -> ApiResult<Vec<String>> {
    let tenants = visit.service().tenants.list(visit.caller()).await?;
    let rights = visit.caller().rights.as_ref();
    let covers =
        |domain: &String| visit.is_operator() || rights.is_some_and(|rights| rights.has_domain(domain));
    let mut scopes = Vec::new();
    for tenant in tenants.into_iter().filter_map(|shown| shown.tenant) {
        if tenant.domains.iter().all(covers) {
            scopes.push(tenant.name);
        }
        if tenant.domains.len() > 1 {
            scopes.extend(tenant.domains.into_iter().filter(covers));
        }
    }
    // Rights for a part of a tenant list no tenant.
    if scopes.is_empty() {
        scopes.extend(rights.into_iter().flat_map(|rights| rights.domains().to_vec()));
    }
    Ok(scopes)
}

async fn change(visit: &Visit, fields: &Fields, path: &str) -> ApiResult<Outcome> {
    let service = visit.service();
    let caller = visit.caller();
    if let Some(id) = fields.all("revoke").next() {
        let revoked = service.credentials.revoke_token(caller, id).await?;
        let warning = service.credentials.tokens_left_by(caller, catalogue::Maker::Token(&revoked.key)).await;
        return Ok(Outcome::warned(Done::Revoked, &warning, path, &[]));
    }
    let unknown = || {
        ApiError::bad_request(
            t("admin-tokens-no-role").with("role", fields.get("role")),
            reasons::use_buttons(),
        )
    };
    let role = catalogue::role_of(fields.get("role")).ok_or_else(unknown)?;
    let scope = match fields.get("scope") {
        user if role == Role::User && !user.is_empty() => {
            service.people.find_name(caller, user).await?.to_string()
        }
        scope => scope.to_owned(),
    };
    let ends = match fields.get("ends") {
        "" => 0,
        // 0 would mean no end.
        day => time(&t("admin-tokens-last-day").to_string(), day, DayEdge::End)?.max(1),
    };
    let credential = v1::Pass {
        name: fields.get("name").to_owned(),
        role: role.into(),
        scope,
        ends,
        sees_colleagues: !fields.get("colleagues").is_empty(),
        sees_notes: !fields.get("notes").is_empty(),
        ..Default::default()
    };
    // The page shows the end of the token in its list.
    let (new, _) = service.credentials.add_token(caller, credential).await?;
    let notice = t("admin-tokens-copy").with("name", &new.credential.name).to_string();
    Ok(Outcome::secret(notice, new.secret))
}

impl Purpose {
    fn title(&self) -> Phrase {
        t(self.title)
    }

    fn rights(&self) -> Phrase {
        t(self.rights)
    }

    fn name(&self) -> &'static str {
        catalogue::role_name(self.role)
    }
}

impl Token {
    fn of(credential: v1::Pass) -> Token {
        let purpose = PURPOSES.iter().find(|purpose| purpose.role == credential.role());
        Token {
            id: catalogue::credential_id(&credential),
            purpose: purpose.map(|purpose| purpose.title().to_string()).unwrap_or_default(),
            name: credential.name,
            scope: if credential.address.is_empty() { credential.scope } else { credential.address },
            sees_colleagues: credential.sees_colleagues,
            sees_notes: credential.sees_notes,
            is_locked: credential.by_operator,
            maker: credential.origin,
            began: Moment::of(credential.began),
            ends: (credential.ends > 0).then(|| Moment::of(credential.ends)),
        }
    }
}
