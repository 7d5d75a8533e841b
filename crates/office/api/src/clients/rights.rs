//! The rights of a token or a log-in.
//!
//! A token gives access to some presentities: it may change their sources, and read their state, sources and
//! watchers. The managers apply the rules for single watchers. Reception and screens have no such access: they read the views that
//! those rules give a colleague.

use std::sync::Arc;

use placement::PresentityKey;

#[derive(Clone, Debug, PartialEq)]
pub enum Rights {
    /// Operator: every presentity, and the cluster.
    Everything,
    /// Tenant, or its administrator: the presentities of these domains, in lower case.
    Domains(Arc<[String]>),
    /// User: this presentity only.
    User(PresentityKey),
    /// Sees the people of these domains as their rules permit, and sets their statuses.
    Reception(Arc<[String]>),
    /// Sees the people of these domains as their rules permit.
    Screen(Arc<[String]>),
}

impl Rights {
    /// Returns whether the rights open the unfiltered state and the documents of a presentity.
    pub fn cover(&self, presentity: &PresentityKey) -> bool {
        match self {
            Rights::Everything => true,
            Rights::Domains(_) => self.has_domain(presentity.domain()),
            Rights::User(user) => user == presentity,
            Rights::Reception(_) | Rights::Screen(_) => false,
        }
    }

    /// Returns the domains of the scope; none for an operator and a user.
    pub fn domains(&self) -> &[String] {
        match self {
            Rights::Domains(domains) | Rights::Reception(domains) | Rights::Screen(domains) => domains,
            Rights::Everything | Rights::User(_) => &[],
        }
    }

    /// Returns whether a domain is one of the scope.
    pub fn has_domain(&self, domain: &str) -> bool {
        self.domains().iter().any(|own| own == domain)
    }

    /// Describes the presentities, for error messages.
    pub fn describe(&self) -> String {
        match self {
            Rights::Everything => "every presentity".to_owned(),
            Rights::Domains(domains) => format!("the presentities of {}", domains.join(", ")),
            Rights::User(user) => format!("{} alone", user.uri()),
            Rights::Reception(domains) => format!(
                "reading statuses in {}, and setting them as the source portal or portal:NAME",
                domains.join(", ")
            ),
            Rights::Screen(domains) => format!("reading statuses in {}", domains.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(uri: &str) -> PresentityKey {
        PresentityKey::of(uri).unwrap()
    }

    #[test]
    fn a_token_covers_only_its_presentities() {
        let acme = Rights::Domains(["acme.test".into(), "acme.example".into()].into());
        let alice = Rights::User(key("sip:alice@acme.test"));

        for (uri, by_acme, by_alice) in [
            ("sip:alice@acme.test", true, true),
            ("pres:alice@ACME.test", true, true),
            ("sip:bob@acme.example", true, false),
            ("sip:alice@lab.test", false, false),
            ("sip:alice@sub.acme.test", false, false),
        ] {
            assert_eq!((acme.cover(&key(uri)), alice.cover(&key(uri))), (by_acme, by_alice), "{uri}");
            assert!(Rights::Everything.cover(&key(uri)));
        }
    }

    #[test]
    fn a_tenant_without_domains_has_no_access_to_keys_without_a_domain() {
        let number = PresentityKey::restored("tel:+4930123");
        assert!(!Rights::Domains([].into()).cover(&number));
        assert!(!Rights::Domains(["lab.test".into()].into()).cover(&number));
    }
}
