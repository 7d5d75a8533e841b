//! The rights of a token.
//!
//! A token gives access to some presentities: it may change their sources, and read their state, sources and
//! watchers. The managers apply the rules for single watchers.

use std::sync::Arc;

use placement::PresentityKey;

#[derive(Clone, Debug, PartialEq)]
pub enum Rights {
    /// Operator: every presentity, and the cluster.
    Everything,
    /// Tenant: the presentities of these domains, in lower case.
    Domains(Arc<[String]>),
    /// User: this presentity only.
    User(PresentityKey),
}

impl Rights {
    pub fn cover(&self, presentity: &PresentityKey) -> bool {
        match self {
            Rights::Everything => true,
            Rights::Domains(domains) => domains.iter().any(|domain| domain == presentity.domain()),
            Rights::User(user) => user == presentity,
        }
    }

    /// Describes the presentities, for error messages.
    pub fn describe(&self) -> String {
        match self {
            Rights::Everything => "every presentity".to_owned(),
            Rights::Domains(domains) => format!("the presentities of {}", domains.join(", ")),
            Rights::User(user) => format!("{} alone", user.uri()),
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
