//! The end of a stream of level 3 at the manager that has opened the stream.

use std::collections::BTreeMap;

use bytes::Bytes;
use placement::{GroupId, PresentityKey};
use presence_agent::exchange::{
    CallFailure, CallNumber, CallResult, FeedUpdate, RoutedAnswer, RoutedCall, WatchQuestion,
};
use presence_agent::shard::SubscriptionId;
use proto::v1::from_holder::Kind as Reported;
use proto::v1::to_holder::Kind as Asked;
use proto::v1::{self, FromHolder, PassedMessage, ToHolder};
use router::{FromReplica, ToReplica};

use super::{frozen, pack, unpack};
use crate::wire::form::WireForm;
use crate::wire::{CallerCodec, WireError, WireFault, passed_request};

/// A replica without a lease ends the stream long before it has left so many questions unanswered.
const MAX_OPEN_QUESTIONS: usize = 1 << 18;

#[derive(Default)]
pub struct Level3Caller {
    /// By the id of the subscription.
    questions: BTreeMap<(u64, CallNumber), OpenQuestion>,
    quota_scope: GroupId,
    /// The live subscriptions of each account.
    quotas: BTreeMap<u64, u32>,
    /// The replica repeats these two in its messages; the router gets only their changes.
    progress: Option<v1::ErasureProgress>,
    has_aliases: bool,
}

/// What an answer repeats of its question.
#[derive(PartialEq)]
struct OpenQuestion {
    generation: u64,
    places: Vec<u16>,
}

impl CallerCodec for Level3Caller {
    type Sent = ToHolder;
    type Received = FromHolder;

    fn begin(group: v1::FollowGroup) -> ToHolder {
        ToHolder { kind: Some(Asked::Begin(group)) }
    }

    fn settings_in(message: &FromHolder) -> Option<&v1::StoredSettings> {
        match &message.kind {
            Some(Reported::Settings(settings)) => Some(settings),
            _ => None,
        }
    }

    fn encode(&mut self, message: ToReplica) -> Result<ToHolder, WireError> {
        if self.questions.len() >= MAX_OPEN_QUESTIONS {
            return Err(WireFault::Unsendable("another question beyond the limit of unanswered ones").into());
        }
        let kind = match message {
            ToReplica::Request { link, message, main } => {
                Asked::Request(passed_request(link, &message, main))
            }
            ToReplica::Call(number, call) => {
                self.encode_call(number, call).map_err(|fault| fault.in_call(number))?
            }
            ToReplica::BeginAgain => Asked::Again(true),
        };
        Ok(ToHolder { kind: Some(kind) })
    }

    fn decode(&mut self, message: FromHolder) -> Result<Vec<FromReplica>, WireError> {
        Ok(match message.kind.ok_or(WireFault::Unknown("kind"))? {
            Reported::Erased(progress) if self.progress == Some(progress) => vec![FromReplica::Heartbeat],
            Reported::Erased(progress) => {
                self.progress = Some(progress);
                vec![FromReplica::Heartbeat, FromReplica::Feed(vec![FeedUpdate::Erased(progress)])]
            }
            Reported::News(news) => self.decode_news(unpack(&news)?)?,
            Reported::Response(PassedMessage { link, message, .. }) => {
                vec![FromReplica::Response { link, message }]
            }
            Reported::Reply(reply) => {
                let number = CallNumber(reply.number);
                let result = decode_reply(&reply.value).map_err(|fault| fault.in_call(number))?;
                vec![FromReplica::Answer(number, result)]
            }
            Reported::Reported(number) => {
                vec![FromReplica::Answer(CallNumber(number), Ok(RoutedAnswer::Done))]
            }
            Reported::Record(part) => vec![FromReplica::History(part)],
            Reported::Settings(_) => Vec::new(),
        })
    }
}

impl Level3Caller {
    fn encode_call(&mut self, number: CallNumber, call: RoutedCall) -> Result<Asked, WireFault> {
        Ok(match call {
            RoutedCall::Api(request) => {
                let value = pack::<frozen::ApiRequest>(request.to_wire()?)?;
                Asked::Call(v1::GroupCall { number: number.0, value })
            }
            RoutedCall::Watches(question) => Asked::Questions(self.encode_question(number, &question)?),
            RoutedCall::ImportName { state, calls_back: _, fingerprint } => {
                Asked::Import(v1::PassedName { state: Some(*state), fingerprint })
            }
            RoutedCall::RetireName { name, fingerprint } => {
                let state = v1::MovePresentity { from: name.to_string(), ..Default::default() };
                Asked::Exported(v1::PassedName { state: Some(state), fingerprint })
            }
            RoutedCall::FlushHistory => Asked::ReportRecord(number.0),
        })
    }

    fn encode_question(&mut self, number: CallNumber, question: &WatchQuestion) -> Result<Bytes, WireFault> {
        let questions = vec![(0, question.to_wire()?)];
        let places = question.watches.iter().map(|(place, ..)| *place).collect();
        self.questions
            .insert((question.id.0, number), OpenQuestion { generation: question.generation, places });
        pack(frozen::GroupMessage { questions, ..Default::default() })
    }

    fn decode_news(&mut self, mut news: frozen::GroupMessage) -> Result<Vec<FromReplica>, WireFault> {
        let mut messages = Vec::new();
        // The answers come first, because the changes in the same message may be newer.
        for answer in std::mem::take(&mut news.answers) {
            messages.extend(self.decode_answer(answer)?);
        }
        let updates = self.decode_updates(news)?;
        if !updates.is_empty() {
            messages.push(FromReplica::Feed(updates));
        }
        Ok(messages)
    }

    /// Also fails the earlier questions about older generations of the list, which the replica may have dropped.
    fn decode_answer(&mut self, answer: frozen::Answer) -> Result<Vec<FromReplica>, WireFault> {
        let frozen::Answer { id, generation, states } = answer;
        let answered = OpenQuestion { generation, places: states.iter().map(|(place, _)| *place).collect() };
        let first = (id, CallNumber(0));
        let mut of_list = self.questions.range(first..=(id, CallNumber(u64::MAX)));
        let Some((&(_, number), _)) = of_list.find(|(_, question)| **question == answered) else {
            // The answer about a newer generation has overtaken this one.
            return Ok(Vec::new());
        };
        self.questions.remove(&(id, number));

        let earlier = self.questions.range(first..(id, number));
        let obsolete = earlier.filter(|(_, question)| question.generation < generation);
        let obsolete: Vec<_> = obsolete.map(|((_, number), _)| *number).collect();
        let mut messages = Vec::new();
        for number in obsolete {
            self.questions.remove(&(id, number));
            messages.push(FromReplica::Answer(number, Err(CallFailure::Lost)));
        }
        messages.push(FromReplica::Answer(number, Ok(RoutedAnswer::Watches(WireForm::from_wire(states)?))));
        Ok(messages)
    }

    fn decode_updates(&mut self, news: frozen::GroupMessage) -> Result<Vec<FeedUpdate>, WireFault> {
        let accounts = news.accounts.unwrap_or_default();
        let child = accounts.child.map(GroupId);
        let begins_again = !news.complete.is_empty();
        let mut updates = self.decode_quotas(accounts);
        if begins_again {
            updates = self.begin_again();
        }

        if news.has_addresses && !self.has_aliases {
            self.has_aliases = true;
            updates.push(FeedUpdate::HasAliases);
        }
        for (user, moves) in news.moved_phones {
            let command =
                |frozen::Move { old_routes, route }| v1::MovePhone { user: user.clone(), old_routes, route };
            let moves = moves.into_iter().rev().map(command).collect();
            updates.push(FeedUpdate::MovedPhones(PresentityKey::restored(&user), moves));
        }
        for presentity in news.changed {
            updates.push(FeedUpdate::Changed(PresentityKey::restored(&presentity)));
        }
        for watcher in news.watchers {
            updates.push(FeedUpdate::AliasesChanged(PresentityKey::restored(&watcher)));
        }
        for (address, lists) in news.stored {
            updates.push(FeedUpdate::Lists(PresentityKey::restored(&address), WireForm::from_wire(lists)?));
        }
        for (id, subscription) in news.subscriptions {
            updates
                .push(FeedUpdate::ListSubscription(SubscriptionId(id), WireForm::from_wire(subscription)?));
        }

        if begins_again {
            updates.push(FeedUpdate::Complete { slots: WireForm::from_wire(news.complete)?, child });
        } else if news.all_changed.is_some() {
            updates.push(FeedUpdate::AllChanged);
        }
        Ok(updates)
    }

    /// Adds the differences to the counts, and returns the new counts of those accounts.
    fn decode_quotas(&mut self, accounts: frozen::AccountNews) -> Vec<FeedUpdate> {
        let mut updates = Vec::new();
        let mut changes = accounts.changes;
        if let Some(scope) = accounts.begins {
            self.quota_scope = GroupId(scope);
            updates.push(FeedUpdate::QuotaScope(self.quota_scope));
            for account in std::mem::take(&mut self.quotas).into_keys() {
                changes.entry(account).or_insert(0);
            }
        }
        for (account, change) in changes {
            let before = self.quotas.remove(&account).unwrap_or(0);
            let subscriptions = u32::try_from(change.saturating_add(before.into())).unwrap_or(0);
            if subscriptions > 0 {
                self.quotas.insert(account, subscriptions);
            }
            updates.push(FeedUpdate::Quota { account, subscriptions });
        }
        updates
    }

    /// Returns the start of a whole feed, with the values that the replica does not repeat with its lists.
    fn begin_again(&mut self) -> Vec<FeedUpdate> {
        self.has_aliases = false;
        let mut updates = vec![FeedUpdate::Begin, FeedUpdate::QuotaScope(self.quota_scope)];
        for (&account, &subscriptions) in &self.quotas {
            updates.push(FeedUpdate::Quota { account, subscriptions });
        }
        updates.extend(self.progress.map(FeedUpdate::Erased));
        updates
    }
}

fn decode_reply(value: &[u8]) -> Result<CallResult, WireFault> {
    if value.is_empty() {
        return Ok(Err(CallFailure::Lost));
    }
    let reply: frozen::ApiReply = unpack(value)?;
    Ok(Ok(RoutedAnswer::Api(WireForm::from_wire(reply)?)))
}
