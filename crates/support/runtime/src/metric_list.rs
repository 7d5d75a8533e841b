//! Lists the metrics of a crate: each with its kind, name and help text.

/// Declares a constant with the name of each metric, and the function `describe`, which registers the help texts.
///
/// ```
/// runtime::metric_list! {
///     counter REQUESTS = "example_requests_total"
///         "Requests received, by `method`.";
///     gauge CONNECTIONS = "example_connections"
///         "Connections open at present.";
/// }
/// describe();
/// assert_eq!(REQUESTS, "example_requests_total");
/// ```
#[macro_export]
macro_rules! metric_list {
    ($($kind:ident $constant:ident = $name:literal $help:literal;)*) => {
        $(
            #[doc = $help]
            pub const $constant: &str = $name;
        )*

        /// Registers the help text of each metric for `/metrics`.
        pub fn describe() {
            $($crate::describe!($kind $constant, $help);)*
        }
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! describe {
    (counter $name:ident, $help:literal) => {
        $crate::metrics::describe_counter!($name, $help)
    };
    (gauge $name:ident, $help:literal) => {
        $crate::metrics::describe_gauge!($name, $help)
    };
    (histogram $name:ident, $help:literal) => {
        $crate::metrics::describe_histogram!($name, $help)
    };
}
