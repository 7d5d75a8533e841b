//! The control links of PBXs, without I/O: Asterisk's AMI and FreeSWITCH's event socket behind one interface, [`ControlSession`].
//!
//! | module | what |
//! |---|---|
//! | `session` | the interface |
//! | `calls` | which calls a user may start, and how often |
//! | `wishes` | the statuses that the lamps of the PBX should show |
//! | `hosts` | which hosts of a switch stand for the served domains |
//! | `names` | the texts that are safe in a command |
//! | `ami`, `event_socket` | the two protocols |

mod ami;
mod calls;
mod event_socket;
mod hosts;
mod names;
mod session;
mod wishes;

pub use ami::{
    AmiEndpoint, AmiFeatures, AmiListing, AmiSession, AmiSessionSettings, LampSettings, ListedExtensions,
    QueueSettings,
};
pub use calls::{CallKind, CallRefusal, CallSettings, Numbers};
pub use event_socket::{SwitchSession, SwitchSettings};
pub use hosts::{HostFallback, PbxHosts};
pub use names::{NameTemplate, is_name};
pub use session::{ActionId, ControlSession, Loss, SessionOutput};
pub use wishes::Wish;
