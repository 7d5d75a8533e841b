//! The kinds of PBX whose behaviour differs in ways that a proxy or a subscriber must allow for.

use std::fmt;

/// The software of a PBX.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PbxKind {
    /// Asterisk, and products that are built on it, such as FreePBX.
    Asterisk,
    /// FreeSWITCH, and products that are built on it, such as FusionPBX.
    FreeSwitch,
    /// Kamailio.
    Kamailio,
    /// OpenSIPS.
    OpenSips,
    /// Any other registrar.
    Other,
}

impl PbxKind {
    /// Every kind, in the order in which an operator is offered them.
    pub const ALL: [Self; 5] =
        [Self::Asterisk, Self::FreeSwitch, Self::Kamailio, Self::OpenSips, Self::Other];

    /// Returns the kind that settings and the API call `name`, in any case.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }

    /// Returns the kind that the value of a Server or User-Agent header suggests; `Other` for an unknown product.
    pub fn guess(product: &str) -> Self {
        let product = product.to_ascii_lowercase();
        let is_named = |kind: &Self| kind.products().iter().any(|name| product.contains(name));
        Self::ALL.into_iter().find(is_named).unwrap_or(Self::Other)
    }

    /// Returns the name in settings and in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Asterisk => "asterisk",
            Self::FreeSwitch => "freeswitch",
            Self::Kamailio => "kamailio",
            Self::OpenSips => "opensips",
            Self::Other => "other",
        }
    }

    /// Returns whether the PBX answers a MESSAGE for a user without a registration with 202, and then drops it.
    pub const fn drops_accepted_messages(self) -> bool {
        matches!(self, Self::Asterisk | Self::FreeSwitch)
    }

    /// Returns whether the PBX sends neither MESSAGE nor OPTIONS to a Contact with a Path.
    pub const fn uses_path_only_for_calls(self) -> bool {
        matches!(self, Self::FreeSwitch)
    }

    /// Returns what the products of this kind call themselves, in lower case.
    const fn products(self) -> &'static [&'static str] {
        match self {
            Self::Asterisk => &["asterisk", "fpbx-", "freepbx", "pbxact", "issabel", "vitalpbx"],
            Self::FreeSwitch => &["freeswitch", "fusionpbx"],
            Self::Kamailio => &["kamailio"],
            Self::OpenSips => &["opensips"],
            Self::Other => &[],
        }
    }
}

impl fmt::Display for PbxKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_parsed_from_its_name() {
        for kind in PbxKind::ALL {
            assert_eq!(PbxKind::parse(kind.name()), Some(kind));
        }
        assert_eq!(PbxKind::parse("3cx"), None);
    }

    #[test]
    fn the_kind_is_guessed_from_the_name_of_the_product() {
        for (product, kind) in [
            ("Asterisk PBX 22.10.1", PbxKind::Asterisk),
            ("FPBX-17.0.19(21.5.0)", PbxKind::Asterisk),
            ("FreeSWITCH-mod_sofia/1.10.12-release~64bit", PbxKind::FreeSwitch),
            ("kamailio (5.6.3 (x86_64/linux))", PbxKind::Kamailio),
            ("OpenSIPS (3.6.0 (x86_64/linux))", PbxKind::OpenSips),
            ("3CXPhoneSystem 20.0", PbxKind::Other),
            ("", PbxKind::Other),
        ] {
            assert_eq!(PbxKind::guess(product), kind, "{product}");
        }
    }
}
