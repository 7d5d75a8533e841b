//! Parses an INVITE to a registered phone, in a domain without an upstream.

use placement::PresentityKey;
use sip::Message;
use sip::control::Offer;

use crate::environment::Environment;
use crate::requests::common::presentity;
use crate::requests::responses::Refusal;
use crate::shard::{FoundingSwitch, Shard};

/// A call to a registered phone.
#[derive(Debug)]
pub(crate) struct CallRequest {
    /// The called user.
    pub presentity: PresentityKey,
}

impl CallRequest {
    pub fn parse(request: &Message, shard: &Shard, env: &Environment) -> Result<CallRequest, Refusal> {
        let presentity = presentity(request.request_uri(), env)?;
        match Offer::of(request) {
            _ if env.config.open => {
                Err(Refusal::NoCalls("calls between phones need accounts; this server has none"))
            }
            Some(Offer::Phone) => Ok(CallRequest { presentity }),
            Some(Offer::PhoneByDefault) if shard.defaults().is_on(FoundingSwitch::DirectCalls) => {
                Ok(CallRequest { presentity })
            }
            _ => Err(Refusal::NoCalls(
                "calls are off; set dispatcher.direct_calls = true, or name a PBX in dispatcher.upstream",
            )),
        }
    }
}
