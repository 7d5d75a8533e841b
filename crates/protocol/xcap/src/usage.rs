//! The application usages: which documents exist, and of which type.

/// An application usage, named by its AUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// What the server supports (RFC 4825 section 12).
    Capabilities,
    /// Who may watch a user (RFC 5025).
    PresRules,
    /// Lists of addresses (RFC 4826 section 3).
    ResourceLists,
    /// Lists to which a user can subscribe (RFC 4826 section 4).
    RlsServices,
    /// A permanent state of a user (RFC 4827).
    PidfManipulation,
}

pub const CAPABILITIES: &str = "urn:ietf:params:xml:ns:xcap-caps";
pub const COMMON_POLICY: &str = "urn:ietf:params:xml:ns:common-policy";
pub const OMA_COMMON_POLICY: &str = "urn:oma:xml:xdm:common-policy";
pub const PRES_RULES: &str = "urn:ietf:params:xml:ns:pres-rules";
pub const RESOURCE_LISTS: &str = "urn:ietf:params:xml:ns:resource-lists";
pub const RLS_SERVICES: &str = "urn:ietf:params:xml:ns:rls-services";
pub const PIDF: &str = "urn:ietf:params:xml:ns:pidf";

/// The second AUID of `PresRules` is what clients of the Open Mobile Alliance use.
const AUIDS: &[(&str, Usage)] = &[
    ("xcap-caps", Usage::Capabilities),
    ("pres-rules", Usage::PresRules),
    ("org.openmobilealliance.pres-rules", Usage::PresRules),
    ("resource-lists", Usage::ResourceLists),
    ("rls-services", Usage::RlsServices),
    ("pidf-manipulation", Usage::PidfManipulation),
];

impl Usage {
    pub(crate) fn of(auid: &str) -> Option<Usage> {
        AUIDS.iter().find(|(name, _)| *name == auid).map(|&(_, usage)| usage)
    }

    /// The type of the whole documents.
    pub fn content_type(self) -> &'static str {
        match self {
            Usage::Capabilities => "application/xcap-caps+xml",
            Usage::PresRules => "application/auth-policy+xml",
            Usage::ResourceLists => "application/resource-lists+xml",
            Usage::RlsServices => "application/rls-services+xml",
            Usage::PidfManipulation => "application/pidf+xml",
        }
    }

    /// The namespaces of element names without a prefix in a selector. For rules the standard has only the first; but then no
    /// selector without a query could name the root element. The two have no name in common.
    pub(crate) fn default_namespaces(self) -> &'static [&'static str] {
        match self {
            Usage::Capabilities => &[CAPABILITIES],
            Usage::PresRules => &[PRES_RULES, COMMON_POLICY],
            Usage::ResourceLists => &[RESOURCE_LISTS],
            Usage::RlsServices => &[RLS_SERVICES],
            Usage::PidfManipulation => &[PIDF],
        }
    }
}

/// Returns the document of xcap-caps.
pub fn capabilities() -> String {
    let list = |name: &str, values: &[&str]| -> String {
        values.iter().map(|value| format!("    <{name}>{value}</{name}>\n")).collect()
    };
    let auids: Vec<_> = AUIDS.iter().map(|(auid, _)| *auid).collect();
    let namespaces =
        [CAPABILITIES, COMMON_POLICY, OMA_COMMON_POLICY, PRES_RULES, RESOURCE_LISTS, RLS_SERVICES, PIDF];
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<xcap-caps xmlns=\"{CAPABILITIES}\">\n  <auids>\n{}  </auids>\n  \
         <extensions/>\n  <namespaces>\n{}  </namespaces>\n</xcap-caps>\n",
        list("auid", &auids),
        list("namespace", &namespaces),
    )
}
