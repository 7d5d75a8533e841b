//! The topology as it was last received.
//!
//! Older versions are ignored, so an outdated manager changes nothing. A dispatcher belongs to the cluster whose topology it
//! received first, and rejects that of any other: otherwise a wrong address would send all requests to managers without their
//! dialogs. It does follow a cluster that was restored or promoted from its own.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use placement::{ClusterId, host_port};
use proto::v1::{DirectoryMember, DirectoryState};
use proxy::managers::ManagerId;

use super::locate::{Host, ListedManager, SipAddress};

#[derive(Debug, Default)]
pub struct KnownTopology {
    /// The cluster and the version; `None` before the first topology.
    at: Option<(u64, u64)>,
    pub managers: Vec<ListedManager>,
    /// The gRPC addresses of the members.
    pub addresses: Vec<String>,
    /// The present addresses of members that advertise one, by their gRPC addresses.
    pub advertised: BTreeMap<String, String>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub enum TopologyRefused {
    #[error("it belongs to cluster {received:016x}, and this dispatcher to {own:016x}")]
    Foreign { own: u64, received: u64 },
    #[error("version {0} names no manager with a usable address")]
    NoManager(u64),
}

/// In bytes. Names are labels of metrics and appear in logs.
const LONGEST_NAME: usize = 255;

impl KnownTopology {
    /// Stores a newer topology and returns how many of its members have no usable address. Returns `None` for an older one.
    pub fn learn(&mut self, state: &DirectoryState) -> Result<Option<usize>, TopologyRefused> {
        if state.cluster == 0 {
            // The cluster is not bootstrapped yet.
            return Ok(None);
        }
        match self.at {
            Some((known, _)) if ClusterId(state.cluster).succeeds(ClusterId(known)) => {}
            Some((known, _)) if known != state.cluster => {
                return Err(TopologyRefused::Foreign { own: known, received: state.cluster });
            }
            Some((_, version)) if version >= state.version => return Ok(None),
            _ => {}
        }
        let managers = managers(&state.members);
        if managers.is_empty() {
            return Err(TopologyRefused::NoManager(state.version));
        }
        let started = state.members.iter().filter(|member| !has_not_started(member)).count();
        let skipped = started - managers.len();
        self.at = Some((state.cluster, state.version));
        self.managers = managers;
        let all = || state.members.iter().chain(&state.standby);
        let addresses = all().map(|member| &member.grpc).filter(|address| host_port::is_valid(address));
        self.addresses = addresses.take(ManagerId::MAX).cloned().collect();
        let advertised = all().filter(|member| host_port::is_valid(&member.advertise));
        let advertised = advertised.map(|member| (member.grpc.clone(), member.advertise.clone()));
        self.advertised = advertised.take(ManagerId::MAX).collect();
        Ok(Some(skipped))
    }

    pub fn cluster(&self) -> Option<u64> {
        self.at.map(|(cluster, _)| cluster)
    }
}

/// Returns the members with a usable SIP address, up to the limit, each name once.
fn managers(members: &[DirectoryMember]) -> Vec<ListedManager> {
    let mut managers: Vec<ListedManager> = Vec::new();
    for manager in members.iter().filter_map(manager) {
        if managers.len() < ManagerId::MAX && !managers.iter().any(|known| known.name == manager.name) {
            managers.push(manager);
        }
    }
    managers
}

fn manager(member: &DirectoryMember) -> Option<ListedManager> {
    let name = &member.name;
    let is_named = !name.is_empty() && name.len() <= LONGEST_NAME && !name.contains(char::is_control);
    let address = sip_address(&member.sip).filter(|_| is_named)?;
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
    // A manager at an advertised address still has the certificate of its configured host.
    let is_moving = host(&member.advertise).is_some_and(|here| Some(here) == host(&member.sip));
    let certified = is_moving.then(|| host(&member.grpc)).flatten();
    Some(ListedManager { name: name.clone(), address, certified })
}

/// Parses the SIP address of a manager: an IP address with a port, or `host:port`.
fn sip_address(sip: &str) -> Option<SipAddress> {
    if let Ok(address) = sip.parse::<SocketAddr>() {
        let is_somewhere = address.port() != 0 && !address.ip().is_unspecified();
        return is_somewhere.then_some(SipAddress::Ip(address));
    }
    let (host, port) = host_port::split(sip)?;
    // Excludes incomplete IPv6 addresses.
    (!host.contains(['[', ':', ']', '%'])).then(|| SipAddress::Host(Host { name: host.to_owned(), port }))
}

/// Such a member has no address yet, which needs no warning.
fn has_not_started(member: &DirectoryMember) -> bool {
    member.incarnation == 0 && member.sip.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_promoted_cluster_is_followed_at_the_address_of_a_standby_and_the_former_one_never_again() {
        let (mut known, promoted) = (KnownTopology::default(), ClusterId(1).successor(7).0);
        let first = DirectoryState { standby: state(1, 9, &["far"]).members, ..state(1, 9, &["near"]) };
        known.learn(&first).unwrap();
        assert_eq!((names(&known), known.addresses.len()), (vec!["near"], 2));

        known.learn(&state(promoted, 1, &["far"])).unwrap();

        assert!(known.learn(&first).is_err());
        assert_eq!(names(&known), ["far"]);
    }

    #[test]
    fn only_a_newer_version_replaces_the_topology() {
        let mut known = KnownTopology::default();

        assert_eq!(known.learn(&state(1, 7, &["a"])), Ok(Some(0)));
        assert_eq!(known.learn(&state(1, 7, &["b"])), Ok(None));
        assert_eq!(known.learn(&state(1, 6, &["b"])), Ok(None));
        assert_eq!(names(&known), ["a"]);

        assert_eq!(known.learn(&state(1, 8, &["a", "b"])), Ok(Some(0)));
        assert_eq!(names(&known), ["a", "b"]);
        assert_eq!(known.addresses, ["a.test:7201", "b.test:7201"]);
    }

    #[test]
    fn the_topology_of_another_cluster_is_rejected_whatever_its_version() {
        let mut known = KnownTopology::default();
        known.learn(&state(1, 7, &["a"])).unwrap();

        let refused = known.learn(&state(2, 9, &["b"]));

        assert_eq!(refused, Err(TopologyRefused::Foreign { own: 1, received: 2 }));
        assert_eq!(names(&known), ["a"]);
    }

    #[test]
    fn a_cluster_that_is_not_bootstrapped_is_ignored() {
        let mut known = KnownTopology::default();

        assert_eq!(known.learn(&state(0, 1, &["a"])), Ok(None));
        assert!(known.learn(&state(5, 1, &["a"])).is_ok());
        assert_eq!(names(&known), ["a"]);
    }

    #[test]
    fn members_without_a_usable_address_are_skipped() {
        let mut topology = state(1, 7, &["a", "b", "c", "d", "e", "a", "f"]);
        topology.members[1].sip = "manager-2".into();
        topology.members[2].sip = "0.0.0.0:7101".into();
        topology.members[3].name = String::new();
        topology.members[4].name = "a\nb".into();
        let mut known = KnownTopology::default();

        let learned = known.learn(&topology);

        assert_eq!(learned, Ok(Some(5)));
        assert_eq!(names(&known), ["a", "f"]);
    }

    #[test]
    fn a_manager_may_have_a_host_name() {
        let host = |name: &str, port| Some(SipAddress::Host(Host { name: name.into(), port }));

        assert_eq!(sip_address("manager-1.example.net:7101"), host("manager-1.example.net", 7101));
        assert_eq!(sip_address("[2001:db8::1]:7101"), "[2001:db8::1]:7101".parse().ok().map(SipAddress::Ip));
        for nowhere in
            ["manager-1", "manager-1:0", "2001:db8::1:7101x", "2001:db8::zz:7101", "ma nager:7101", ""]
        {
            assert_eq!(sip_address(nowhere), None, "{nowhere}");
        }
    }

    #[test]
    fn an_advertised_address_is_used_with_the_configured_host_name() {
        let mut topology = state(1, 7, &["a", "b"]);
        topology.members[0].advertise = "10.0.0.11:7201".into();
        topology.members[1].advertise = "nowhere".into();
        let mut known = KnownTopology::default();

        known.learn(&topology).unwrap();

        assert_eq!(known.advertised, [("a.test:7201".into(), "10.0.0.11:7201".into())].into());
        let certified: Vec<_> = known.managers.iter().map(|manager| manager.certified.as_deref()).collect();
        assert_eq!(certified, [Some("a.test"), None]);
    }

    #[test]
    fn a_member_that_never_started_causes_no_warning() {
        let mut topology = state(1, 7, &["a", "b"]);
        topology.members[1] =
            DirectoryMember { sip: String::new(), incarnation: 0, ..topology.members[1].clone() };
        let mut known = KnownTopology::default();

        assert_eq!(known.learn(&topology), Ok(Some(0)));
        assert_eq!(names(&known), ["a"]);
    }

    #[test]
    fn a_topology_without_managers_is_rejected() {
        let mut known = KnownTopology::default();
        known.learn(&state(1, 7, &["a"])).unwrap();

        assert_eq!(known.learn(&state(1, 8, &[])), Err(TopologyRefused::NoManager(8)));
        assert_eq!(names(&known), ["a"]);
    }

    #[test]
    fn the_number_of_managers_is_limited() {
        let names: Vec<_> = (0..1_000).map(|n| format!("m{n}")).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let mut known = KnownTopology::default();

        known.learn(&state(1, 7, &names)).unwrap();

        assert_eq!((known.managers.len(), known.addresses.len()), (ManagerId::MAX, ManagerId::MAX));
    }

    fn state(cluster: u64, version: u64, names: &[&str]) -> DirectoryState {
        let member = |name: &&str| DirectoryMember {
            zone: String::new(),
            node: 1,
            name: (*name).to_owned(),
            grpc: format!("{name}.test:7201"),
            sip: "10.0.0.11:7101".into(),
            incarnation: 1,
            level: 1,
            secrets: Vec::new(),
            advertise: String::new(),
            site: String::new(),
        };
        let members = names.iter().map(member).collect();
        DirectoryState {
            copies: 0,
            holders: Vec::new(),
            cluster,
            version,
            level: 1,
            slots: vec![1; 1_024],
            members,
            standby: Vec::new(),
        }
    }

    fn names(known: &KnownTopology) -> Vec<&str> {
        known.managers.iter().map(|manager| manager.name.as_str()).collect()
    }
}
