//! What is known about a client without asking a manager: its address, token, rights and rate of requests.

pub mod caller;
pub mod rights;
pub mod throttle;
pub mod tokens;
