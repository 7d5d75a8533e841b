//! Finds a site of the settings that has no member. After a promotion or a restore the topology lacks the other site until it joins.

use cluster::DeclaredMember;
use placement::Topology;

/// Returns the name of that site. A site whose managers were all removed is not missed, and a drill needs no second site.
pub fn absent_site<'a>(declared: &'a [DeclaredMember], topology: &Topology) -> Option<&'a str> {
    let has_two_sites = declared.windows(2).any(|pair| pair[0].site != pair[1].site);
    if !has_two_sites || !topology.standby.is_empty() || topology.cluster.is_drill() {
        return None;
    }
    let expected = declared.iter().filter(|member| !topology.barred.contains_key(&member.name));
    let mut sites = expected.map(|member| member.site.as_str());
    sites.find(|site| topology.members.values().all(|member| member.site != *site))
}

#[cfg(test)]
mod tests {
    use placement::{ClusterId, SlotTable};

    use super::*;

    #[test]
    fn one_of_two_sites_is_missed_until_its_managers_are_removed() {
        let member = |site: &str| DeclaredMember {
            name: format!("{site}-1"),
            grpc: String::new(),
            site: site.to_owned(),
        };
        let declared = [member("vienna"), member("berlin")];
        let mut topology = Topology::initial(ClusterId(1), SlotTable::round_robin(1), [].into());

        assert_eq!(absent_site(&declared[..1], &topology), None);
        assert_eq!(absent_site(&declared, &topology), Some("vienna"));
        topology.barred.insert("vienna-1".to_owned(), Default::default());
        assert_eq!(absent_site(&declared, &topology), Some("berlin"));
    }
}
