//! The end of a stream of level 3 at the manager that serves the group.

use std::collections::BTreeMap;

use bytes::Bytes;
use placement::PresentityKey;
use presence_agent::exchange::{CallFailure, CallNumber, CallResult, FeedUpdate, RoutedAnswer, RoutedCall};
use proto::v1::from_holder::Kind as Reported;
use proto::v1::to_holder::Kind as Asked;
use proto::v1::{self, FromHolder, ToHolder};
use router::{FromReplica, ToReplica};

use super::{frozen, pack, unpack};
use crate::wire::form::WireForm;
use crate::wire::{ReplicaCodec, WireError, WireFault, passed_response, request_of};

#[derive(Default)]
pub struct Level3Replica {
    group: u32,
    /// The router answers each call, so its limit of open calls applies here too.
    calls: BTreeMap<CallNumber, OpenCall>,
    last_call: CallNumber,
    /// The updates for the next message.
    news: Option<frozen::GroupMessage>,
    /// The feed has begun again, and `news` waits for the rest of it.
    is_incomplete: bool,
    quota_scope: u32,
    /// The live subscriptions of each account.
    quotas: BTreeMap<u64, i64>,
    progress: v1::ErasureProgress,
    has_aliases: bool,
}

/// What the caller needs to recognise an answer.
enum OpenCall {
    Api(u64),
    FlushHistory(u64),
    Watches {
        id: u64,
        generation: u64,
        watches: Vec<(u16, String)>,
    },
    /// The caller expects no answer.
    Name,
}

impl ReplicaCodec for Level3Replica {
    type Sent = FromHolder;
    type Received = ToHolder;

    fn accept(first: ToHolder) -> Result<(Self, v1::FollowGroup), WireError> {
        match first.kind {
            Some(Asked::Begin(begin)) => Ok((Level3Replica { group: begin.group, ..Self::default() }, begin)),
            _ => Err(WireFault::invalid("a stream must name its group first").into()),
        }
    }

    fn settings(settings: v1::StoredSettings) -> FromHolder {
        FromHolder { kind: Some(Reported::Settings(settings)) }
    }

    fn encode(&mut self, message: FromReplica) -> Result<Vec<FromHolder>, WireError> {
        let kinds = match message {
            FromReplica::Accepted => Vec::new(),
            FromReplica::Heartbeat => vec![Reported::Erased(self.progress)],
            FromReplica::Response { link, message } => {
                vec![Reported::Response(passed_response(link, message))]
            }
            FromReplica::Answer(number, result) => {
                // After an error the call stays open, so that its failure can be encoded.
                let answer = self.encode_answer(number, result).map_err(|fault| fault.in_call(number))?;
                self.calls.remove(&number);
                Vec::from_iter(answer)
            }
            FromReplica::Feed(updates) => self.encode_feed(updates)?,
            FromReplica::History(part) => vec![Reported::Record(part)],
        };
        Ok(kinds.into_iter().map(|kind| FromHolder { kind: Some(kind) }).collect())
    }

    fn decode(
        &mut self,
        message: ToHolder,
        limits: &sip::MessageLimits,
    ) -> Result<Vec<ToReplica>, WireError> {
        let message = match message.kind.ok_or(WireFault::Unknown("kind"))? {
            Asked::Again(_) => ToReplica::BeginAgain,
            Asked::Request(request) => request_of(request, limits)?,
            Asked::Call(call) => {
                let number = self.open(OpenCall::Api(call.number));
                let request = unpack::<frozen::ApiRequest>(&call.value).and_then(WireForm::from_wire);
                ToReplica::Call(number, RoutedCall::Api(request.map_err(|fault| fault.in_call(number))?))
            }
            Asked::ReportRecord(number) => {
                ToReplica::Call(self.open(OpenCall::FlushHistory(number)), RoutedCall::FlushHistory)
            }
            Asked::Import(v1::PassedName { state, fingerprint }) => {
                let state = WireForm::from_wire(state)?;
                let call = RoutedCall::ImportName { state, calls_back: true, fingerprint };
                ToReplica::Call(self.open(OpenCall::Name), call)
            }
            Asked::Exported(v1::PassedName { state, fingerprint }) => {
                let name = PresentityKey::restored(&v1::MovePresentity::from_wire(state)?.from);
                ToReplica::Call(self.open(OpenCall::Name), RoutedCall::RetireName { name, fingerprint })
            }
            Asked::Questions(questions) => return Ok(self.decode_questions(unpack(&questions)?)?),
            Asked::Begin(_) => {
                return Err(WireFault::invalid("a stream must name its group only once").into());
            }
        };
        Ok(vec![message])
    }
}

impl Level3Replica {
    fn decode_questions(&mut self, message: frozen::GroupMessage) -> Result<Vec<ToReplica>, WireFault> {
        let mut calls = Vec::new();
        for (_, question) in message.questions {
            let watches = question.watches.iter().map(|(place, main, _)| (*place, main.clone())).collect();
            let number =
                self.open(OpenCall::Watches { id: question.id, generation: question.generation, watches });
            calls.push(ToReplica::Call(number, RoutedCall::Watches(WireForm::from_wire(question)?)));
        }
        Ok(calls)
    }

    fn open(&mut self, call: OpenCall) -> CallNumber {
        self.last_call.0 += 1;
        self.calls.insert(self.last_call, call);
        self.last_call
    }

    fn encode_answer(&self, number: CallNumber, result: CallResult) -> Result<Option<Reported>, WireFault> {
        Ok(match self.calls.get(&number) {
            Some(&OpenCall::Api(number)) => {
                Some(Reported::Reply(v1::GroupCall { number, value: encode_reply(result)? }))
            }
            // A failure has no message, so the caller times out.
            Some(&OpenCall::FlushHistory(number)) => result.is_ok().then_some(Reported::Reported(number)),
            Some(OpenCall::Watches { id, generation, watches }) => {
                let mut news = frozen::GroupMessage::default();
                let states = if let Ok(RoutedAnswer::Watches(states)) = result {
                    states.to_wire()?
                } else {
                    // The caller repeats a question only when the presentities change.
                    news.changed = watches.iter().map(|(_, main)| main.clone()).collect();
                    watches.iter().map(|(place, _)| (*place, None)).collect()
                };
                news.answers.push(frozen::Answer { id: *id, generation: *generation, states });
                Some(self.encode_news(news)?)
            }
            Some(OpenCall::Name) | None => None,
        })
    }

    fn encode_feed(&mut self, updates: Vec<FeedUpdate>) -> Result<Vec<Reported>, WireFault> {
        let mut complete = Vec::new();
        for update in updates {
            if matches!(update, FeedUpdate::Begin) {
                complete.extend(self.news.take_if(|_| !self.is_incomplete));
            }
            self.add(update)?;
        }
        complete.extend(self.news.take_if(|_| !self.is_incomplete));
        complete.into_iter().map(|news| self.encode_news(news)).collect()
    }

    fn add(&mut self, update: FeedUpdate) -> Result<(), WireFault> {
        let news = self.news.get_or_insert_default();
        let accounts = news.accounts.get_or_insert_default();
        match update {
            FeedUpdate::Begin => {
                self.is_incomplete = true;
                self.quotas.clear();
                news.stored.clear();
                news.subscriptions.clear();
            }
            FeedUpdate::Complete { slots, child } => {
                self.is_incomplete = false;
                news.complete = slots.to_wire()?;
                news.all_changed = Some(self.group);
                accounts.begins = Some(self.quota_scope);
                accounts.child = child.to_wire()?;
                accounts.changes = self.quotas.clone();
            }
            FeedUpdate::Lists(address, lists) => _ = news.stored.insert(address.to_wire()?, lists.to_wire()?),
            FeedUpdate::ListSubscription(id, subscription) => {
                news.subscriptions.insert(id.0, subscription.to_wire()?);
            }
            FeedUpdate::Changed(presentity) => _ = news.changed.insert(presentity.to_wire()?),
            FeedUpdate::AllChanged => news.all_changed = Some(self.group),
            FeedUpdate::AliasesChanged(watcher) => _ = news.watchers.insert(watcher.to_wire()?),
            FeedUpdate::HasAliases => self.has_aliases = true,
            FeedUpdate::MovedPhones(user, moves) => {
                let newest_first = news.moved_phones.entry(user.to_wire()?).or_default();
                for v1::MovePhone { user: _, old_routes, route } in moves {
                    newest_first.insert(0, frozen::Move { old_routes, route });
                }
            }
            FeedUpdate::QuotaScope(scope) => {
                self.quota_scope = scope.0;
                accounts.begins = Some(scope.0);
                accounts.changes = self.quotas.clone();
            }
            FeedUpdate::Quota { account, subscriptions } => {
                let before = self.quotas.remove(&account).unwrap_or(0);
                if subscriptions > 0 {
                    self.quotas.insert(account, subscriptions.into());
                }
                *accounts.changes.entry(account).or_default() += i64::from(subscriptions) - before;
            }
            // The listener checks all vouches when its feed begins again with the messages of level 4.
            FeedUpdate::VouchEnded(_) => {}
            // The next heartbeat has it.
            FeedUpdate::Erased(progress) => self.progress = progress,
            FeedUpdate::QuotaPage(_) => return Err(WireFault::Unsendable("a page of quotas")),
            FeedUpdate::Catalogue(..) | FeedUpdate::Frozen(_) => {
                return Err(WireFault::Unsendable("the catalogue"));
            }
        }
        Ok(())
    }

    fn encode_news(&self, news: frozen::GroupMessage) -> Result<Reported, WireFault> {
        pack(frozen::GroupMessage { has_addresses: self.has_aliases, ..news }).map(Reported::News)
    }
}

fn encode_reply(result: CallResult) -> Result<Bytes, WireFault> {
    match result {
        Ok(RoutedAnswer::Api(reply)) => pack::<frozen::ApiReply>(reply.to_wire()?),
        Ok(_) => Err(WireFault::Unsendable("the answer to another kind of call")),
        Err(CallFailure::Unreachable) => pack(frozen::ApiReply::Unavailable(frozen::Cause::NoLeader)),
        Err(CallFailure::Overloaded) => pack(frozen::ApiReply::Unavailable(frozen::Cause::Overloaded)),
        Err(CallFailure::Lost) => Ok(Bytes::new()),
    }
}
