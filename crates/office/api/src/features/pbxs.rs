//! The PBXs of domains, and the calls that users start there. The managers store, check and use the PBXs.

use std::sync::Arc;

use placement::PresentityKey;
use proto::{Precondition, op, v1};
use tonic::Code;

use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::gate::ApiGate;
use crate::managers::ManagerClient;

pub struct PbxApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl PbxApi {
    /// Returns the PBXs that the client may manage, of one domain or of all. The states are those of all leaders.
    pub async fn list(&self, caller: &Caller, domain: &str) -> ApiResult<v1::PbxList> {
        let request = v1::ListPbxsRequest { rights: None, domain: domain.to_owned(), wants_unvouched: false };
        self.with_states(self.gate.admit::<op::ListPbxs>(caller, request).await?).await
    }

    /// The same without the gate, for a decision of this server. No client may get the result.
    pub async fn with_states(&self, request: v1::ListPbxsRequest) -> ApiResult<v1::PbxList> {
        let found = self.managers.read::<op::ListPbxs>(request.clone());
        // One manager searches all groups for unvouched users.
        let request = v1::ListPbxsRequest { wants_unvouched: false, ..request };
        let (found, all) = tokio::join!(found, self.managers.each::<op::ListPbxs>(request));
        let mut found = found?;
        for pbx in found.pbxs.iter_mut().filter(|_| !all.is_empty()) {
            let mut sip = v1::PbxLink::default();
            let mut ami = v1::PbxLink::default();
            for list in &all {
                // A list is sorted by domain.
                let Ok(place) = list.pbxs.binary_search_by(|other| other.domain.cmp(&pbx.domain)) else {
                    continue;
                };
                list.pbxs[place].sip.iter().for_each(|link| sip.add(link));
                list.pbxs[place].ami.iter().for_each(|link| ami.add(link));
            }
            (pbx.sip, pbx.ami) = (pbx.sip.take().and(Some(sip)), pbx.ami.take().and(Some(ami)));
        }
        Ok(found)
    }

    /// Returns whether the dispatchers relay the calls of a domain to an Asterisk; false while no manager answers.
    pub async fn is_asterisk_upstream(&self, domain: &str) -> bool {
        let rights = v1::ConnectorRights { is_operator: true, domains: Vec::new() };
        let request =
            v1::ListPbxsRequest { rights: Some(rights), domain: domain.to_owned(), wants_unvouched: false };
        let found = self.managers.read::<op::ListPbxs>(request).await;
        found.is_ok_and(|found| found.pbxs.iter().any(|pbx| pbx.is_upstream && pbx.kind == "asterisk"))
    }

    pub async fn set(
        &self,
        caller: &Caller,
        domain: &str,
        settings: String,
        condition: &Precondition,
    ) -> ApiResult<v1::Pbx> {
        let request =
            v1::SetPbxRequest { rights: None, domain: domain.to_owned(), settings: settings.into() };
        self.gate.call_if::<op::SetPbx>(caller, request, condition).await
    }

    pub async fn remove(&self, caller: &Caller, domain: &str, condition: &Precondition) -> ApiResult<()> {
        let request = v1::RemovePbxRequest { rights: None, domain: domain.to_owned() };
        self.gate.call_if::<op::RemovePbx>(caller, request, condition).await.map(drop)
    }

    /// Tries the settings, or without them the present PBX of the domain.
    pub async fn check(
        &self,
        caller: &Caller,
        domain: &str,
        settings: Option<String>,
    ) -> ApiResult<v1::PbxCheck> {
        let settings = settings.unwrap_or_default().into();
        let request = v1::CheckPbxRequest { rights: None, domain: domain.to_owned(), settings };
        self.gate.call::<op::CheckPbx>(caller, request).await
    }

    /// Lets the phone of a user ring, and the PBX then dial a number or pick up the call that rings there.
    pub async fn start_call(
        &self,
        caller: &Caller,
        user: &PresentityKey,
        number: String,
        is_pickup: bool,
    ) -> ApiResult<()> {
        let request = v1::StartCallRequest { user: user.uri(), number, is_pickup };
        let request = self.gate.admit::<op::StartCall>(caller, request).await?;
        let started = self.managers.perform::<op::StartCall>(caller, request).await;
        started.map(drop).map_err(|status| match status.code() {
            Code::DeadlineExceeded => {
                let hint = "see whether the phone rings before you send it again";
                ApiError::outcome_unknown("it is not known whether the call was started", hint)
            }
            _ => status.into(),
        })
    }
}
