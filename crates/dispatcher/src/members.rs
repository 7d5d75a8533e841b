//! The managers of the cluster, with their addresses and connections.
//!
//! Replaced as a whole when the topology changes, so that reading needs no lock. A manager is identified by its name: at a new
//! address it keeps its link and its pending requests.

use std::net::SocketAddr;
use std::sync::Arc;

use proxy::managers::ManagerId;

use crate::config::ManagerAddress;
use crate::link::Link;

pub struct Members {
    members: Vec<Member>,
    /// The number of the next new manager.
    next: ManagerId,
}

struct Member {
    address: SocketAddr,
    link: Arc<Link>,
}

/// The difference between two lists of managers.
pub struct MemberChange {
    pub members: Members,
    /// Links to run.
    pub joined: Vec<Arc<Link>>,
    /// Links to close.
    pub left: Vec<Arc<Link>>,
}

impl Members {
    pub fn none() -> Members {
        Members { members: Vec::new(), next: ManagerId(1) }
    }

    /// Returns the members for this list. Managers keep their links.
    pub fn changed_to(&self, managers: &[ManagerAddress]) -> MemberChange {
        let mut members: Vec<Member> = Vec::with_capacity(managers.len());
        let mut joined = Vec::new();
        let mut next = self.next;
        for manager in managers.iter().take(ManagerId::MAX) {
            if members.iter().any(|member| member.link.name == manager.name) {
                continue;
            }
            let link = self.named(&manager.name).cloned().unwrap_or_else(|| {
                let link = Link::new(next, &manager.name, manager.sip);
                let link = Arc::new(link);
                next.0 += 1;
                joined.push(link.clone());
                link
            });
            link.move_to(manager.sip);
            members.push(Member { address: manager.sip, link });
        }
        let stays = |link: &Link| members.iter().any(|member| member.link.id == link.id);
        let left = self.links().filter(|link| !stays(link)).cloned().collect();
        MemberChange { members: Members { members, next }, joined, left }
    }

    pub fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
        self.members.iter().map(|member| &member.link)
    }

    pub fn link(&self, id: ManagerId) -> Option<&Arc<Link>> {
        self.links().find(|link| link.id == id)
    }

    /// Returns for each manager why it does not serve.
    pub fn failures(&self) -> String {
        let each: Vec<_> = self.links().map(|link| format!("{}: {}", link.name, link.failure())).collect();
        if each.is_empty() { "none is known yet".to_owned() } else { each.join("; ") }
    }

    /// Returns the link of the manager with this address in its Via.
    pub fn at(&self, address: SocketAddr) -> Option<&Arc<Link>> {
        self.members.iter().find(|member| member.address == address).map(|member| &member.link)
    }

    fn named(&self, name: &str) -> Option<&Arc<Link>> {
        self.links().find(|link| link.name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manager_that_joins_gets_an_unused_number() {
        let one = changed(&Members::none(), &[("a", 1), ("b", 2)]);
        let without = changed(&one.members, &[("a", 1)]);
        let again = changed(&without.members, &[("a", 1), ("b", 2)]);

        assert_eq!(ids(&one.joined), [ManagerId(1), ManagerId(2)]);
        assert_eq!(ids(&without.left), [ManagerId(2)]);
        assert_eq!(ids(&again.joined), [ManagerId(3)]);
    }

    #[test]
    fn a_manager_with_a_new_address_keeps_its_link() {
        let before = changed(&Members::none(), &[("a", 1)]).members;

        let MemberChange { members, joined, left } = changed(&before, &[("a", 9)]);

        assert!(joined.is_empty() && left.is_empty());
        assert_eq!(members.at(address(9)).map(|link| link.id), Some(ManagerId(1)));
        assert!(members.at(address(1)).is_none());
    }

    #[test]
    fn a_name_that_is_listed_twice_is_one_member() {
        let MemberChange { members, joined, .. } = changed(&Members::none(), &[("a", 1), ("a", 2)]);

        assert_eq!((members.links().count(), joined.len()), (1, 1));
        assert!(members.at(address(1)).is_some());
    }

    #[test]
    fn the_number_of_members_is_limited() {
        let crowd: Vec<_> = (0..100)
            .map(|n| ManagerAddress { name: format!("m{n}"), sip: "127.0.0.1:1".parse().unwrap() })
            .collect();

        let change = Members::none().changed_to(&crowd);

        assert_eq!(change.members.links().count(), ManagerId::MAX);
    }

    fn changed(members: &Members, managers: &[(&str, u16)]) -> MemberChange {
        let manager =
            |(name, port): &(&str, u16)| ManagerAddress { name: (*name).into(), sip: address(*port) };
        members.changed_to(&managers.iter().map(manager).collect::<Vec<_>>())
    }

    fn ids(links: &[Arc<Link>]) -> Vec<ManagerId> {
        links.iter().map(|link| link.id).collect()
    }

    fn address(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }
}
