//! The watch of one presentity, which is the unit of all subscriptions: a plain subscription or a fetch has one, a list many.
//! Billing and the gate give a watch its state, and the gate its document.

use std::sync::Arc;

use placement::PresentityKey;
use presence::compositor::Composed;
use presence::format::dialog_info;
use presence::package;

use crate::auth::{Authorisation, BillingDecision};
use crate::context::Context;
use crate::exchange::WatchState;
use crate::shard::{Dialog, Ended, WatcherStatus};

/// Returns the state of a watch to which billing gave the state `billing`. `addresses` are the watcher's aliases.
pub(super) fn state(
    cx: &mut Context<'_>,
    dialog: &Dialog,
    addresses: &[PresentityKey],
    presentity: &str,
    billing: WatcherStatus,
) -> WatchState {
    let decision = match billing {
        WatcherStatus::Active => BillingDecision::Allow,
        WatcherStatus::Pending => BillingDecision::Pending,
        _ => BillingDecision::Deny,
    };
    let billing = Authorisation { decision, addresses: addresses.to_vec(), ..Authorisation::default() };
    match cx.gate.admit(dialog.watcher(), presentity, dialog.package(), &billing) {
        Some(WatcherStatus::Active) => WatchState::Active(document(cx, dialog, addresses, presentity)),
        Some(WatcherStatus::Pending) => WatchState::Pending,
        _ => WatchState::Terminated(Ended::Rejected),
    }
}

/// Returns the document of an active watch, in the form that the dialog has negotiated.
pub(super) fn document(
    cx: &mut Context<'_>,
    dialog: &Dialog,
    addresses: &[PresentityKey],
    presentity: &str,
) -> Arc<Composed> {
    let package = dialog.package();
    let mut shown = cx.gate.show_with(dialog.watcher(), addresses, presentity, package);
    let address = other_address(dialog);
    if let Some(address) = &address {
        shown = renamed(dialog, shown, address);
    }
    if let Some(selector) = dialog.selector() {
        return cx.gate.narrow(presentity, selector, &shown).map_or(shown, hashed);
    }
    if !cx.env.tenancy.catalogue.is_empty() {
        shown = named(dialog, shown, || cx.env.tenancy.name_for(dialog.watcher(), presentity));
    }
    in_form_of(dialog, address.as_ref().map_or(presentity, PresentityKey::as_str), shown)
}

/// Does the same for the document that a peer has sent.
pub(super) fn document_of_peer(
    cx: &Context<'_>,
    dialog: &Dialog,
    presentity: &str,
    document: &[u8],
) -> Arc<Composed> {
    in_form_of(dialog, presentity, cx.gate.show_of_peer(presentity, dialog.package(), document))
}

fn in_form_of(dialog: &Dialog, presentity: &str, shown: Arc<Composed>) -> Arc<Composed> {
    match dialog.package().render(dialog.accept(), || PresentityKey::restored(presentity).uri(), &shown) {
        Some(rendered) => hashed(Composed { basic: shown.basic, ..rendered }),
        None => shown,
    }
}

/// Returns the document for a watcher who knows the presentity by this other address.
pub(super) fn renamed(dialog: &Dialog, shown: Arc<Composed>, address: &PresentityKey) -> Arc<Composed> {
    dialog.package().renamed(&shown, &address.uri()).map_or(shown, hashed)
}

/// Adds the name of the presentity to a lit lamp.
pub(super) fn named(
    dialog: &Dialog,
    shown: Arc<Composed>,
    name: impl FnOnce() -> Option<String>,
) -> Arc<Composed> {
    let is_lamp = dialog.package().name == package::DIALOG;
    let named = is_lamp.then(|| dialog_info::with_local_name(&shown.document, name)).flatten();
    named.map(|document| hashed(Composed { document, ..(*shown).clone() })).unwrap_or(shown)
}

/// Returns the address in To of a subscription to one presentity, unless it is the main address.
fn other_address(dialog: &Dialog) -> Option<PresentityKey> {
    if dialog.is_list() || dialog.local_party().strip_prefix("sip:") == Some(dialog.presentity()) {
        return None;
    }
    let address = match dialog.event() {
        package::DIALOG => PresentityKey::of(dialog.local_party())?,
        _ => dialog.address(),
    };
    (address.as_str() != dialog.presentity()).then_some(address)
}

/// Sets the hash, which is the entity-tag of the document.
pub(super) fn hashed(composed: Composed) -> Arc<Composed> {
    Arc::new(Composed { hash: placement::hash(&composed.document), ..composed })
}
