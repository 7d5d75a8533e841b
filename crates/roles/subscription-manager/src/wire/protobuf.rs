//! The codec of the gRPC service `Routing`.

use bytes::Bytes;
use placement::PresentityKey;
use presence_agent::exchange::{CallNumber, CallResult, RoutedCall};
use proto::v1::wire_from_replica::Kind as Reported;
use proto::v1::wire_to_replica::Kind as Asked;
use proto::v1::{self, PassedMessage, WireFromReplica, WireToReplica};
use router::{FromReplica, ToReplica};
use sip::Message;

use super::form::WireForm;
use super::{CallerCodec, MAX_MESSAGE_BYTES, ReplicaCodec, WireError, WireFault};

/// Has no state, because each message of the router is one protobuf message.
#[derive(Debug, Default)]
pub struct ProtobufCodec;

impl CallerCodec for ProtobufCodec {
    type Sent = WireToReplica;
    type Received = WireFromReplica;

    fn begin(group: v1::FollowGroup) -> WireToReplica {
        WireToReplica { kind: Some(Asked::Begin(group)) }
    }

    fn settings_in(message: &WireFromReplica) -> Option<&v1::StoredSettings> {
        match &message.kind {
            Some(Reported::Settings(settings)) => Some(settings),
            _ => None,
        }
    }

    fn encode(&mut self, message: ToReplica) -> Result<WireToReplica, WireError> {
        let kind = match message {
            ToReplica::Call(number, call) => {
                return encode_call(number, &call).map_err(|fault| fault.in_call(number));
            }
            ToReplica::Request { link, message, main } => {
                Asked::Request(passed_request(link, &message, main))
            }
            ToReplica::BeginAgain => Asked::BeginAgain(()),
        };
        Ok(WireToReplica { kind: Some(kind) })
    }

    fn decode(&mut self, message: WireFromReplica) -> Result<Vec<FromReplica>, WireError> {
        let message = match message.kind.ok_or(WireFault::Unknown("kind"))? {
            Reported::Heartbeat(()) => FromReplica::Heartbeat,
            Reported::Response(PassedMessage { link, message, .. }) => {
                FromReplica::Response { link, message }
            }
            Reported::Answer(answer) => {
                let number = CallNumber(answer.number);
                let result = CallResult::from_wire(answer.kind).map_err(|fault| fault.in_call(number))?;
                FromReplica::Answer(number, result)
            }
            Reported::Feed(feed) => FromReplica::Feed(WireForm::from_wire(feed.updates)?),
            Reported::History(part) => FromReplica::History(part),
            Reported::Settings(_) => return Ok(Vec::new()),
        };
        Ok(vec![message])
    }
}

impl ReplicaCodec for ProtobufCodec {
    type Sent = WireFromReplica;
    type Received = WireToReplica;

    fn accept(first: WireToReplica) -> Result<(Self, v1::FollowGroup), WireError> {
        match first.kind {
            Some(Asked::Begin(group)) => Ok((ProtobufCodec, group)),
            _ => Err(WireFault::invalid("a stream must name its group first").into()),
        }
    }

    fn settings(settings: v1::StoredSettings) -> WireFromReplica {
        WireFromReplica { kind: Some(Reported::Settings(settings)) }
    }

    fn encode(&mut self, message: FromReplica) -> Result<Vec<WireFromReplica>, WireError> {
        let kind = match message {
            // The headers of the gRPC response say this.
            FromReplica::Accepted => return Ok(Vec::new()),
            FromReplica::Answer(number, result) => {
                let answer = encode_answer(number, &result).map_err(|fault| fault.in_call(number))?;
                return Ok(vec![answer]);
            }
            FromReplica::Heartbeat => Reported::Heartbeat(()),
            FromReplica::Response { link, message } => Reported::Response(passed_response(link, message)),
            FromReplica::Feed(updates) => Reported::Feed(v1::WireFeed { updates: updates.to_wire()? }),
            FromReplica::History(part) => Reported::History(part),
        };
        Ok(vec![within_limit(WireFromReplica { kind: Some(kind) })?])
    }

    fn decode(
        &mut self,
        message: WireToReplica,
        limits: &sip::MessageLimits,
    ) -> Result<Vec<ToReplica>, WireError> {
        let message = match message.kind.ok_or(WireFault::Unknown("kind"))? {
            Asked::Request(request) => request_of(request, limits)?,
            Asked::Call(call) => {
                let number = CallNumber(call.number);
                let call = RoutedCall::from_wire(call.kind).map_err(|fault| fault.in_call(number))?;
                ToReplica::Call(number, call)
            }
            Asked::BeginAgain(()) => ToReplica::BeginAgain,
            Asked::Begin(_) => {
                return Err(WireFault::invalid("a stream must name its group only once").into());
            }
        };
        Ok(vec![message])
    }
}

pub fn passed_request(link: u32, request: &Message, main: Option<PresentityKey>) -> PassedMessage {
    let main = main.map(|main| main.to_string()).unwrap_or_default();
    PassedMessage { link, message: request.bytes().clone(), main }
}

pub fn passed_response(link: u32, message: Bytes) -> PassedMessage {
    PassedMessage { link, message, main: String::new() }
}

pub fn request_of(passed: PassedMessage, limits: &sip::MessageLimits) -> Result<ToReplica, WireFault> {
    let message = Message::parse(passed.message, limits).map_err(WireFault::invalid)?;
    let main = (!passed.main.is_empty()).then(|| PresentityKey::restored(&passed.main));
    Ok(ToReplica::Request { link: passed.link, message, main })
}

fn encode_call(number: CallNumber, call: &RoutedCall) -> Result<WireToReplica, WireFault> {
    let call = v1::WireCall { number: number.0, kind: call.to_wire()? };
    within_limit(WireToReplica { kind: Some(Asked::Call(call)) })
}

fn encode_answer(number: CallNumber, result: &CallResult) -> Result<WireFromReplica, WireFault> {
    let answer = v1::WireAnswer { number: number.0, kind: result.to_wire()? };
    within_limit(WireFromReplica { kind: Some(Reported::Answer(answer)) })
}

/// The receiver would end the stream for a larger message, and with it all other calls.
fn within_limit<M: prost::Message>(message: M) -> Result<M, WireFault> {
    let bytes = message.encoded_len();
    if bytes > MAX_MESSAGE_BYTES {
        return Err(WireFault::TooLarge(bytes));
    }
    Ok(message)
}
