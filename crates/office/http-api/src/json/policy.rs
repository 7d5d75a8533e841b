//! Rules, lists, and why a watcher sees what it sees.

use std::collections::BTreeMap;

use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::SubscriptionStatus;
use super::typed;

/// `GET` and `PUT /v1/lists/{uri}`: a list to which phones subscribe under its address.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The address of the list; ignored in a request.
    #[serde(default)]
    pub list: String,
    /// The addresses of people, or of other lists. A text may have several, also with display names, ranges, and without the domain of
    /// the list.
    #[serde(deserialize_with = "typed::texts")]
    pub entries: Vec<String>,
    /// The names that phones show, by the address of the entry. A response has them if the request has, or `?names=true`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, String>,
    /// In the answer to a PUT with `?warning=true`: entries that billing does not know.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

/// `GET /v1/rules/{uri}`: who may see what of a presentity, or of the users of a domain whose own rules do not match.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Rules {
    /// An address, or a domain as `@vedette.test`.
    pub owner: String,
    pub rules: Vec<Rule>,
    /// An XCAP client stored the rules. With `manager.confirm_unlisted_watchers` a watcher whom no rule matches waits for approval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_client: bool,
    /// In the answer to a PUT: why the stored rule is probably not the intended one, such as a name that billing does not know, or
    /// another rule that outweighs it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

fn everybody() -> Vec<String> {
    vec!["*".to_owned()]
}

/// Rules that name a watcher decide before those about domains and everybody. Of several that match, the highest handling counts,
/// and the watcher sees what any of them shows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Ignored in a request, whose path has it.
    #[serde(default)]
    pub id: String,
    /// Addresses, `*@vedette.test` for a domain, `*` for everybody. A text may have several. Absent: everybody; empty: an error.
    #[serde(default = "everybody", deserialize_with = "typed::texts")]
    pub watchers: Vec<String>,
    /// Addresses and domains to which the rule does not apply.
    #[serde(default, deserialize_with = "typed::texts", skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<String>,
    /// `allow`, `polite-block` (the presentity seems to be offline), `confirm` (the watcher waits) or `block`.
    #[schema(value_type = String, pattern = "allow|polite-block|confirm|block")]
    pub handling: RuleHandling,
    /// What the watcher sees: `everything`, or some of `availability`, `activities`, `note`, `mood`, `place-type`, `sphere`, ...; and
    /// `location`. Absent with `allow`: everything; empty: nothing. With `own-calls` alone, a rule of a domain is only about what
    /// these users see of themselves: each call with its Call-ID and tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shows: Option<Vec<String>>,
    /// The rule applies while the presentity is in one of these spheres, such as `work`.
    #[serde(default, deserialize_with = "typed::texts", skip_serializing_if = "Vec::is_empty")]
    pub spheres: Vec<String>,
    /// The rule applies from this time or date on. Without an offset or a zone it is in UTC; a response has RFC 3339.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub from: String,
    /// The rule applies until then. A date includes its day.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub until: String,
    /// The rule has conditions or permissions that only XCAP can change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_more: bool,
}

impl Rule {
    /// The value of `shows` in a rule about what users see of their own calls.
    pub const OWN_CALLS: &str = "own-calls";

    pub fn is_about_own_calls(&self) -> bool {
        self.shows.iter().flatten().any(|name| name.trim().eq_ignore_ascii_case(Rule::OWN_CALLS))
    }
}

/// `GET /v1/explain`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Explanation {
    pub watcher: String,
    pub presentity: String,
    #[schema(value_type = String, pattern = "self|tenant|suspended|billing|rule|default-rule|no-rule")]
    pub decided_by: ExplainedCause,
    /// The ids of the rules that matched.
    pub rules: Vec<String>,
    #[schema(value_type = String, pattern = "allow|polite-block|confirm|block")]
    pub handling: RuleHandling,
    /// The status that the watcher sees. A lamp (`dialog`) is `ringing`, `on-the-phone`, or `available` while it is idle.
    pub status: String,
    pub position: String,
    pub subscriptions: Vec<ExplainedSubscription>,
    /// The live sources of the presentity.
    pub sources: Vec<super::Source>,
    /// The document that the watcher gets.
    pub document: String,
    /// What is wrong for the tenants of the two users. Only for their administrators and the operator.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tenant_findings: Vec<super::TenantFinding>,
}

text_enum! {
    /// What happens to a subscription (RFC 5025 section 3.2.1).
    RuleHandling {
        Allow = "allow",
        PoliteBlock = "polite-block",
        Confirm = "confirm",
        Block = "block",
    }
}

text_enum! {
    /// What has decided the handling of a watcher.
    ExplainedCause {
        OwnState = "self",
        Tenant = "tenant",
        Suspended = "suspended",
        Billing = "billing",
        Rule = "rule",
        DefaultRule = "default-rule",
        NoRule = "no-rule",
    }
}

/// `GET /v1/call-decision`: what happens to a call.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CallDecision {
    pub action: CallAction,
    /// Where a forwarded call goes, a SIP or tel URI.
    pub target: String,
    /// Why a call is refused: the person's note if the caller may see it, or the name of the status.
    pub reason: String,
    /// Where a call that rings goes if the phone is busy; empty: nowhere.
    pub if_busy: String,
    /// Where it goes if nobody answers within `answer_seconds`; empty: nowhere.
    pub if_unanswered: String,
    pub answer_seconds: u32,
    /// The target of a forward of all calls that is set at the PBX. The PBX follows it by itself, so `action` does not include it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub forward_at_pbx: String,
    /// The PBX reports do not disturb. It may then refuse the call by itself, whatever `action` is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub do_not_disturb_at_pbx: bool,
}

text_enum! {
    /// What happens to a call.
    CallAction {
        Ring = "ring",
        Forward = "forward",
        Refuse = "refuse",
    }
}

from_message!(CallDecision => CallDecision {
    action, target, reason, if_busy, if_unanswered, answer_seconds, forward_at_pbx, do_not_disturb_at_pbx
});

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ExplainedSubscription {
    pub state: SubscriptionStatus,
    /// The manager that notifies the watcher.
    pub owner_name: String,
    /// Seconds left.
    pub expires: u32,
    pub call_id: String,
    /// The result of the last NOTIFY; empty if its owner did not answer.
    pub last_notify: String,
    /// The presentity is in a list.
    pub is_list: bool,
}

from_message!(ExplainedSubscription => ExplainedSubscription {
    state, owner_name, expires, call_id, last_notify, is_list
});
