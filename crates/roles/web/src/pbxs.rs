//! The PBXs of domains, and the calls that users start there. The managers store, check and use the PBXs.

use axum::http::StatusCode;
use placement::PresentityKey;
use proto::v1;
use tonic::Code;

use crate::caller::{Caller, outside};
use crate::error::ApiError;
use crate::gate::Operation;
use crate::managers::ManagerClients;
use crate::rights::Rights;
use crate::service::Service;
use crate::throttle::{RequestKind, refused};

impl Service {
    /// Returns the PBXs that the client may manage, of one domain or of all. The states are those of all leaders.
    pub async fn pbxs(&self, caller: &Caller, domain: &str) -> Result<v1::PbxList, ApiError> {
        self.count(RequestKind::Read, caller)?;
        let request =
            v1::ListPbxsRequest { rights: Some(self.access.pbx_rights(caller)?), domain: domain.to_owned() };
        let ask = async |manager: ManagerClients| manager.pbxs().list(request.clone()).await;
        let (found, all) = tokio::join!(self.managers.read(ask), self.managers.each(ask));
        let mut found = found?;
        for pbx in found.pbxs.iter_mut().filter(|_| !all.is_empty()) {
            let (mut sip, mut ami) = (v1::PbxLink::default(), v1::PbxLink::default());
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

    pub async fn set_pbx(
        &self,
        caller: &Caller,
        domain: &str,
        settings: String,
    ) -> Result<v1::Pbx, ApiError> {
        self.count(RequestKind::Write, caller)?;
        let rights = Some(self.access.pbx_rights(caller)?);
        let request = v1::SetPbxRequest { rights, domain: domain.to_owned(), settings: settings.into() };
        Ok(self
            .managers
            .write(&caller.actor(), async |manager| manager.pbxs().set(request.clone()).await)
            .await?)
    }

    pub async fn remove_pbx(&self, caller: &Caller, domain: &str) -> Result<(), ApiError> {
        self.count(RequestKind::Write, caller)?;
        let request =
            v1::RemovePbxRequest { rights: Some(self.access.pbx_rights(caller)?), domain: domain.to_owned() };
        Ok(self
            .managers
            .write(&caller.actor(), async |manager| manager.pbxs().remove(request.clone()).await)
            .await
            .map(drop)?)
    }

    /// Lets the phone of a user ring, and the PBX then dial a number or pick up the call that rings there.
    pub async fn start_call(
        &self,
        caller: &Caller,
        user: &PresentityKey,
        number: String,
        is_pickup: bool,
    ) -> Result<(), ApiError> {
        let user = self.admit(Operation::Write, caller, user).await?;
        // Calls cost money, and programs with a tenant's token only set statuses.
        if let Some(rights @ Rights::Domains(_)) = &caller.rights
            && caller.person.as_ref() != Some(&user)
        {
            return Err(outside(rights, "a call needs the token of this user or of the operator"));
        }
        if caller.starts_no_calls {
            refused("rights");
            return Err(ApiError::forbidden(
                "an administrator made this token, and may not start the calls of this user",
                "ask the operator for a token of this user",
            ));
        }
        let request = v1::StartCallRequest { user: user.uri(), number, is_pickup };
        let started = self
            .managers
            .once(&caller.actor(), async |manager| manager.pbxs().start_call(request.clone()).await)
            .await;
        started.map(drop).map_err(|status| match status.code() {
            Code::DeadlineExceeded => {
                let hint = "see whether the phone rings before you send it again";
                ApiError::new(
                    StatusCode::GATEWAY_TIMEOUT,
                    "it is not known whether the call was started",
                    hint,
                )
            }
            _ => status.into(),
        })
    }
}
