//! The HTTP interface of the service, without I/O. Each route is defined once, in [`routes`]; the router of `web`, the client of
//! `vedette ctl` and the OpenAPI description follow from that definition.
//!
//! | file | what |
//! |---|---|
//! | `routes` | every route: method, path, parameters, body, reply |
//! | `query`, `json` | the types of the parameters, and those of bodies and replies |
//! | `route` | the type of a route, and the request that a client makes of it |
//! | `description`, `openapi` | what is said about one route, and the document of all routes |
//! | `names` | the headers and media types |
//! | `long_lists` | how `ctl` and the pages show a list that grows with the customers |

mod description;
pub mod json;
pub mod long_lists;
pub mod names;
pub mod openapi;
pub mod query;
mod route;
pub mod routes;

pub use description::{HttpMethod, RouteDescription, RoutePace};
pub use route::{HttpRoute, NotJson, RouteCall};
