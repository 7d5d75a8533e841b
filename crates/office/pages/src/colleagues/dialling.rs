//! Finds out whether the PBX would dial a number, so that a page offers no call that is certain to fail.

use api::clients::caller::Caller;
use api::service::ApiService;
use control_link::Numbers;
use presence::compositor::SourceOrigin;
use presence::status::Status;
use proto::v1;
use serde_json::Value;
use tokio::time::timeout;

use crate::pbx_outages::STATE_TIMEOUT;

/// Returns false also if the state of the PBX is unknown; the call itself is checked again.
pub async fn would_fail(
    service: &ApiService,
    caller: &Caller,
    own_details: &v1::PersonDetails,
    number: &str,
) -> bool {
    let Some(own) = caller.own_address() else { return true };
    let mut lacks_phone = false;
    if own_details.phones.is_empty()
        && let Ok(found) = service.statuses.sources(caller, own).await
    {
        lacks_phone = !found.sources.iter().any(may_be_phone);
    }
    let domain = own.domain();
    let rights = v1::ConnectorRights { domains: vec![domain.to_owned()], ..Default::default() };
    let request =
        v1::ListPbxsRequest { rights: Some(rights), domain: domain.to_owned(), wants_unvouched: false };
    let Ok(Ok(list)) = timeout(STATE_TIMEOUT, service.pbxs.with_states(request)).await else { return false };
    list.pbxs.iter().any(|pbx| refuses(pbx, number, lacks_phone))
}

/// A control link reports a status for each registered phone. Do not disturb hides whether the phone is on.
fn may_be_phone(source: &v1::Source) -> bool {
    SourceOrigin::of_source(&source.source) == SourceOrigin::Pbx
        && matches!(&*source.event, "" | "presence")
        && Status::parse(&source.status) != Some(Status::Unreachable)
}

fn refuses(pbx: &v1::Pbx, number: &str, lacks_phone: bool) -> bool {
    if pbx.ami.as_ref().is_some_and(|link| link.up == 0 && link.down > 0) {
        return true;
    }
    let settings: Value = serde_json::from_slice(&pbx.settings).unwrap_or_default();
    // A Local channel runs the dialplan, which may ring a mobile phone.
    let channel = settings["ami"]["calls"]["channel"].as_str().unwrap_or_default();
    if lacks_phone && !channel.starts_with("Local/") {
        return true;
    }
    let texts =
        ["ami", "event_socket"].into_iter().find_map(|link| settings[link]["calls"]["allowed"].as_array());
    let Some(texts) = texts else { return false };
    let mut allowed = Numbers::default();
    let read = texts.iter().filter_map(Value::as_str).try_for_each(|text| allowed.add(text));
    read.is_ok() && !allowed.contains(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pbx_refuses_a_number_that_is_not_allowed_and_all_numbers_while_its_link_or_the_own_phone_is_off() {
        let pbx = |up, down| v1::Pbx {
            settings: r#"{"ami": {"calls": {"allowed": ["_2XX"]}}}"#.into(),
            ami: Some(v1::PbxLink { up, down, ..Default::default() }),
            ..Default::default()
        };

        assert!(!refuses(&pbx(1, 0), "202", false));
        assert!(refuses(&pbx(1, 0), "202", true));
        assert!(refuses(&pbx(1, 0), "701", false));
        assert!(refuses(&pbx(0, 1), "202", false));
    }
}
