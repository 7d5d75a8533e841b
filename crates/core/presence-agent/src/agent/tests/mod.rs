//! Tests of the whole agent.

mod authorisation;
mod deactivations;
mod flows;
mod limits;
mod list_turns;
mod log_in;
mod maintenance;
mod marks;
mod moved_rechecks;
mod outage;
mod reads;
mod refusals;
mod requests;
mod subscription_log;
mod timers;
mod writes;
