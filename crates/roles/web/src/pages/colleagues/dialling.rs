//! Finds out whether the PBX would dial a number, so that a page offers no call that is certain to fail.

use control_link::Numbers;
use proto::v1;
use serde_json::Value;
use tokio::time::timeout;

use crate::pages::pbx_outages::STATE_TIMEOUT;
use crate::service::Service;

/// Returns false also if the state of the PBX is unknown; the call itself is checked again.
pub async fn is_refused(service: &Service, domain: &str, number: &str) -> bool {
    let rights = v1::ConnectorRights { domains: vec![domain.to_owned()], ..Default::default() };
    let request = v1::ListPbxsRequest { rights: Some(rights), domain: domain.to_owned() };
    let Ok(Ok(list)) = timeout(STATE_TIMEOUT, service.pbxs.with_states(request)).await else { return false };
    list.pbxs.iter().any(|pbx| refuses(pbx, number))
}

fn refuses(pbx: &v1::Pbx, number: &str) -> bool {
    if pbx.ami.as_ref().is_some_and(|link| link.up == 0 && link.down > 0) {
        return true;
    }
    let settings: Value = serde_json::from_slice(&pbx.settings).unwrap_or_default();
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
    fn a_pbx_refuses_a_number_that_is_not_allowed_and_all_numbers_while_its_link_is_down() {
        let pbx = |up, down| v1::Pbx {
            settings: r#"{"ami": {"calls": {"allowed": ["_2XX"]}}}"#.into(),
            ami: Some(v1::PbxLink { up, down, ..Default::default() }),
            ..Default::default()
        };

        assert!(!refuses(&pbx(1, 0), "202"));
        assert!(refuses(&pbx(1, 0), "701"));
        assert!(refuses(&pbx(0, 1), "202"));
    }
}
