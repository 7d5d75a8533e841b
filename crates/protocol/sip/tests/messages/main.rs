//! Tests the message layer with whole messages: torture tests, captures, a second parser, and random input.

mod captures;
mod differential;
mod exercise;
mod mutation;
mod torture;

use sip::{Message, MessageLimits, NotSip};

fn parse(bytes: &[u8]) -> Result<Message, NotSip> {
    Message::parse(bytes.to_vec().into(), &MessageLimits::default())
}
