//! Makes the entries of the audit log for changes of documents and statuses. An entry travels in its command, so it is recorded
//! exactly if the change is.

use bytes::Bytes;
use call_rules::CallRules;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::compositor::SourceOrigin;
use prost::Message as _;
use proto::v1::{AuditEntries, AuditEntry};

use crate::api::Actor;
use crate::context::Context;
use crate::shard::FoundingSwitch;

/// The longest detail, in bytes.
const MAX_DETAIL: usize = 500;

/// Returns the `audit` of a command that stores a document.
pub(crate) fn of_document(
    cx: &Context<'_>,
    actor: &Actor,
    key: &PresentityKey,
    kind: DocumentKind,
    document: &[u8],
) -> Bytes {
    let (whom, domain) = match kind {
        DocumentKind::Connector => (document_kinds::connector_name(key).unwrap_or_default(), &*actor.domain),
        DocumentKind::Pbx => {
            document_kinds::pbx_domain(key).map(|domain| (domain, domain)).unwrap_or_default()
        }
        // The first follows from other documents.
        DocumentKind::OwnLists | DocumentKind::EndedSessions => return Bytes::new(),
        _ => (key.as_str(), key.domain()),
    };
    let what = match kind {
        DocumentKind::HistoryDeleted => "history deleted".to_owned(),
        _ => format!("{} {}", kind.name(), if document.is_empty() { "removed" } else { "changed" }),
    };
    let rules = (kind == DocumentKind::CallRules).then(|| CallRules::parse(document).ok()).flatten();
    let detail = match rules.map(|rules| Vec::from_iter(rules.targets())).as_deref() {
        None => String::new(),
        Some([]) => "no forwards".to_owned(),
        Some(targets) => format!("forwards to {}", targets.join(", ")),
    };
    encoded(
        cx,
        AuditEntry { what, whom: whom.to_owned(), domain: domain.to_owned(), detail, ..actor.entry() },
    )
}

/// Returns the `audit` of a command that sets or removes the chosen status of a user in a source. The history has the changes that
/// users make themselves.
pub(crate) fn of_status(
    cx: &Context<'_>,
    actor: &Actor,
    user: &PresentityKey,
    source: &str,
    status: Option<&str>,
) -> Bytes {
    if actor.who == user.as_str() {
        return Bytes::new();
    }
    let what = match status {
        Some(_) => "status set",
        None if has_later_choice(cx, user, source) => "replaced status removed",
        None => "status removed",
    };
    let what = what.to_owned();
    let whom = user.to_string();
    let domain = user.domain().to_owned();
    let detail = status.unwrap_or_default().to_owned();
    encoded(cx, AuditEntry { what, whom, domain, detail, ..actor.entry() })
}

/// Returns whether the user's status was chosen again in another source, so that the removal of `source` leaves it as it is.
fn has_later_choice(cx: &Context<'_>, user: &PresentityKey, source: &str) -> bool {
    let Some(sources) = cx.shard.presentity(user).map(|state| &state.sources) else { return false };
    let choices = sources.iter().filter(|(name, _)| SourceOrigin::of_source(name) == SourceOrigin::Person);
    let latest = choices.max_by_key(|(_, choice)| choice.documented_at);
    sources.contains_key(source) && latest.is_some_and(|(name, _)| name != source)
}

fn encoded(cx: &Context<'_>, mut entry: AuditEntry) -> Bytes {
    if !cx.config.settings.is_on(FoundingSwitch::Audit, cx.shard) {
        return Bytes::new();
    }
    entry.detail.truncate(entry.detail.floor_char_boundary(MAX_DETAIL));
    AuditEntries { entries: vec![entry] }.encode_to_vec().into()
}
