//! The proxy through its public interface, without sockets.

mod calls;
mod forwarding;
mod proxy;
