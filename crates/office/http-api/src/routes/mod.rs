//! Every route of the API, as a constant.
//!
//! The name of the constant is the `operationId` of OpenAPI, from which generated clients take the names of their functions, so it
//! never changes. The comment is the summary and the description.

/// Defines the constants of a file, and `descriptions`. The statements in braces are methods of [`RouteDescription`].
macro_rules! routes {
    ($(
        $(#[doc = $comment:literal])+
        $name:ident: $method:ident $path:literal
        $(, query $query:ident)? $(, body $body:ident)? $(, reply $reply:ident)? $(, raw $raw:ident)? {
            $($statement:ident($($argument:expr),*);)*
        }
    )*) => {
        use crate::description::{HttpMethod, RouteDescription};
        use crate::route::{HttpRoute, variables};

        $(
            $(#[doc = $comment])+
            pub const $name: HttpRoute<
                { variables($path.as_bytes()) },
                or_unit!($($query)?),
                or_unit!($($body)?),
                or_unit!($($reply)? $($raw)?),
            > = HttpRoute::new(|| {
                let mut route = RouteDescription::new(stringify!($name), HttpMethod::$method, $path, &[$($comment),+]);
                $(route.query::<$query>();)?
                $(route.body::<$body>();)?
                $(route.reply::<$reply>();)?
                $(route.$statement($($argument),*);)*
                route
            });
        )*

        pub(super) fn descriptions() -> Vec<RouteDescription> {
            vec![$($name.description()),*]
        }
    };
}

macro_rules! or_unit {
    () => {
        ()
    };
    ($type:ident) => {
        $type
    };
}

mod cluster;
mod credentials;
mod documents;
mod pbxs;
mod people;
mod presence;
mod server;
mod support;
mod tenants;

pub use self::cluster::*;
pub use self::credentials::*;
pub use self::documents::*;
pub use self::pbxs::*;
pub use self::people::*;
pub use self::presence::*;
pub use self::server::*;
pub use self::support::*;
pub use self::tenants::*;
use crate::description::RouteDescription;

pub fn all() -> impl Iterator<Item = RouteDescription> {
    let topics = [
        presence::descriptions(),
        documents::descriptions(),
        people::descriptions(),
        tenants::descriptions(),
        credentials::descriptions(),
        pbxs::descriptions(),
        cluster::descriptions(),
        support::descriptions(),
        server::descriptions(),
    ];
    topics.into_iter().flatten()
}
