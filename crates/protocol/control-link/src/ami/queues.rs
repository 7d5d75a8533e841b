//! The members of the queues of `app_queue`, by their extensions, and the pauses that do not disturb causes.

use std::collections::BTreeMap;

use presence::queue_agent::QueueAgent;
use presence::time::Timestamp;

use super::message::{Action, AmiMessage, unescaped};
use crate::names::{is_name, shortened};
use crate::session::MAX_REASON;
use crate::wishes::Full;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct QueueSettings {
    /// Do not disturb pauses the agent.
    pub pauses: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Queues {
    members: BTreeMap<MemberKey, Member>,
}

/// The extension, the queue and the interface.
type MemberKey = (String, String, String);

#[derive(Debug, Default)]
struct Member {
    is_paused: bool,
    reason: String,
    /// The PBX has dropped `reason`.
    has_lost_reason: bool,
    paused_at: Option<Timestamp>,
    logged_in_at: Option<Timestamp>,
    /// An event has named the member since the last list.
    is_listed: bool,
    /// The pause that was last asked for. An agent who ends the pause at the PBX is not paused again by the same do not disturb.
    asked: Option<bool>,
}

const MAX_INTERFACE: usize = 160;
/// The members of all queues, as a multiple of the most extensions.
const MEMBERS_PER_NAME: usize = 4;

impl Queues {
    /// Returns the extension that the event concerns. `is_read` gets the extension of a member, and the interface that names it.
    pub fn handle_event(
        &mut self,
        event: &AmiMessage,
        max_names: usize,
        is_read: impl FnOnce(&str, &str) -> bool,
    ) -> Result<Option<String>, Full> {
        let interface = match event.get("Event") {
            "QueueMember" => event.get("Location"),
            "QueueMemberAdded" | "QueueMemberStatus" | "QueueMemberPause" | "QueueMemberRemoved" => {
                event.get("Interface")
            }
            _ => return Ok(None),
        };
        let queue = event.get("Queue");
        let (name, device) = extension(interface, event.get("StateInterface"));
        if !is_name(name) || !is_name(queue) || interface.len() > MAX_INTERFACE || !is_read(name, device) {
            return Ok(None);
        }
        let key = (name.to_owned(), queue.to_owned(), interface.to_owned());
        if event.get("Event") == "QueueMemberRemoved" {
            self.members.remove(&key);
            return Ok(Some(key.0));
        }
        if !self.members.contains_key(&key)
            && self.members.len() >= max_names.saturating_mul(MEMBERS_PER_NAME)
        {
            return Err(Full);
        }
        let member = self.members.entry(key).or_default();
        let is_paused = event.get("Paused") == "1";
        // A reload keeps the pause of a static member, but drops its reason and time. Without the reason, the pause that do not disturb
        // has set would never end.
        let is_still_paused = member.is_paused && is_paused && event.get("Event") != "QueueMemberPause";
        let has_lost_reason = is_still_paused && event.get("PausedReason").is_empty();
        if !has_lost_reason {
            member.reason = shortened(&unescaped(event.get("PausedReason")), MAX_REASON);
            member.paused_at = time(event.get("LastPause"));
        }
        member.has_lost_reason = has_lost_reason;
        member.is_paused = is_paused;
        member.logged_in_at = time(event.get("LoginTime"));
        member.is_listed = true;
        Ok(Some(name.to_owned()))
    }

    /// Removes the members that no event has named since the last call, and returns their extensions.
    pub fn remove_unlisted(&mut self) -> Vec<String> {
        let unlisted = self.members.extract_if(.., |_, member| !std::mem::take(&mut member.is_listed));
        unlisted.map(|((name, ..), _)| name).collect()
    }

    /// An agent is paused if no queue offers calls, and then has the reason of the latest pause.
    pub fn agent(&self, name: &str) -> Option<QueueAgent> {
        let members: Vec<_> = self.members_of(name).collect();
        let latest = members.iter().map(|(_, member)| *member).max_by_key(|member| member.paused_at)?;
        let mut queues: Vec<_> = members.iter().map(|(key, _)| key.1.clone()).collect();
        queues.dedup();
        queues.truncate(QueueAgent::MAX_QUEUES);
        if members.iter().all(|(_, member)| member.is_paused) {
            return Some(QueueAgent {
                queues,
                is_paused: true,
                reason: latest.reason.clone(),
                since: latest.paused_at,
            });
        }
        let since = members.iter().filter_map(|(_, member)| member.logged_in_at).min();
        Some(QueueAgent { queues, since, ..QueueAgent::default() })
    }

    /// Returns whether do not disturb has paused the agent in any queue.
    pub fn has_own_pause(&self, name: &str) -> bool {
        self.members_of(name).any(|(_, member)| member.has_own_pause())
    }

    /// Returns the actions that pause an agent during do not disturb, and that end only those pauses afterwards.
    pub fn pause_actions(&mut self, name: &str, has_do_not_disturb: bool) -> Vec<Action> {
        let mut actions = Vec::new();
        for ((_, queue, interface), member) in
            self.members.range_mut(first_key(name)..).take_while(|(key, _)| key.0 == name)
        {
            let wanted = (has_do_not_disturb || member.has_own_pause()).then_some(has_do_not_disturb);
            // The PBX may not have reported the opposite value yet.
            let is_paused = std::mem::replace(&mut member.asked, wanted).unwrap_or(member.is_paused);
            let action = Action::new("QueuePause").with("Queue", queue).with("Interface", interface);
            // Give the PBX the reason again. It is all that tells the next hub, or this one after a restart, whose pause this is.
            let needs_reason = std::mem::take(&mut member.has_lost_reason) && member.has_own_pause();
            match wanted {
                Some(true) if !is_paused || needs_reason => {
                    actions.push(action.with("Paused", "true").with("Reason", QueueAgent::OWN_REASON))
                }
                Some(false) if is_paused => actions.push(action.with("Paused", "false")),
                _ => {}
            }
        }
        actions
    }

    fn members_of(&self, name: &str) -> impl Iterator<Item = (&MemberKey, &Member)> {
        self.members.range(first_key(name)..).take_while(move |(key, _)| key.0 == name)
    }
}

impl Member {
    fn has_own_pause(&self) -> bool {
        self.is_paused && self.reason == QueueAgent::OWN_REASON
    }
}

/// Reads `101` in a state interface such as `hint:101@ext-local` or `PJSIP/101`, or else in an interface such as `Local/101@from-queue/n`.
/// Returns the extension with the interface that names it.
fn extension<'a>(interface: &'a str, state_interface: &'a str) -> (&'a str, &'a str) {
    let has_extension = state_interface.starts_with("hint:") || state_interface.contains('/');
    let device = if has_extension { state_interface } else { interface };
    let rest = device.strip_prefix("hint:").or_else(|| Some(device.split_once('/')?.1)).unwrap_or_default();
    (rest.split(['@', '/']).next().unwrap_or_default(), device)
}

/// Reads seconds since 1970, where 0 means never.
fn time(text: &str) -> Option<Timestamp> {
    let seconds = text.parse::<u32>().ok().filter(|seconds| *seconds > 0)?;
    Some(Timestamp(u64::from(seconds) * 1_000))
}

fn first_key(name: &str) -> MemberKey {
    (name.to_owned(), String::new(), String::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_interface_names_the_extension_before_the_interface() {
        for state_interface in ["hint:101@ext-local", "PJSIP/101"] {
            assert_eq!(extension("Local/7001@agents", state_interface), ("101", state_interface));
        }
        for state_interface in ["", "Agent:7001"] {
            assert_eq!(
                extension("Local/101@from-queue/n", state_interface),
                ("101", "Local/101@from-queue/n")
            );
        }
    }
}
