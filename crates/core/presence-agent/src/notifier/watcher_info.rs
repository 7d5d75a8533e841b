//! The documents with which presentities learn who watches them (RFC 3857).

use placement::PresentityKey;
use presence::compositor::{Composed, View};
use presence::package::{Facts, Watcher};
use proto::v1::Standing;

use crate::context::Context;
use crate::shard::{Dialog, Ended, Subscription, SubscriptionId};

/// Composes the watchers of the presentity of `dialog`. Whether the watcher of a list may see it, only the owner of that
/// subscription knows from billing; here the rules alone tell it.
pub(crate) fn compose(cx: &mut Context<'_>, dialog: &Dialog) -> Composed {
    let (shard, package) = (cx.shard, dialog.package());
    let key = PresentityKey::restored(dialog.presentity());
    let is_watched = |held: &Subscription| package.reports_on == Some(held.dialog.event());
    let watcher = |id: SubscriptionId, held: &Subscription, is_pending| Watcher {
        id: id.to_string(),
        uri: PresentityKey::restored(held.dialog.watcher()).uri(),
        is_pending,
        ended: held.ended.map(Ended::as_str),
    };
    let single = shard.presentity(&key).into_iter().flat_map(|held| &held.watchers);
    let single = single.filter_map(|id| Some((*id, shard.subscription(*id)?)));
    let single = single.filter(|(_, held)| is_watched(held) && held.dialog.entries().is_empty());
    let mut watchers: Vec<_> = single.map(|(id, held)| watcher(id, held, held.is_pending())).collect();
    for id in shard.list_subscriptions() {
        let held = shard.subscription(id).filter(|held| is_watched(held));
        let Some(held) = held.filter(|held| shard.is_listed(&held.dialog, &key)) else { continue };
        let standing =
            cx.gate.standing(held.dialog.watcher(), key.as_str(), held.dialog.package(), Standing::Active);
        if standing != Standing::Rejected {
            watchers.push(watcher(id, held, standing == Standing::Pending));
        }
    }
    package.compose(View::Watcher, &Facts { entity: &key.uri(), watchers, ..Facts::default() })
}
