//! Metrics of PBXs. The label `pbx` is the domain, or `(tenants)` for all PBXs that tenants have entered.

use runtime::metric_list;

metric_list! {
    gauge PBXS = "vedette_pbx_configured"
        "PBXs of the settings file and from the API; the same at every manager.";
    gauge DOWN = "vedette_pbx_down"
        "Groups that this manager leads and that cannot reach a PBX, by `pbx` (its domain, or `(tenants)` for all that tenants have entered) and `link`: sip, ami or event_socket.";
    gauge SUBSCRIPTIONS = "vedette_pbx_subscriptions"
        "Subscriptions at a PBX of the groups that this manager leads, by `pbx` and `state`: wanted, or active (the PBX has sent a NOTIFY).";
    counter AMI_MESSAGES = "vedette_pbx_ami_messages_total"
        "Messages of control links (AMI or the event socket), by `pbx` and `direction`: received or sent.";
    counter CALLS = "vedette_pbx_calls_total"
        "Calls that users asked for through the API, by `pbx` and `outcome`: started, refused or unknown (the PBX did not answer).";
}
