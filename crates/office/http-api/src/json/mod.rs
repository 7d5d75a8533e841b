//! The JSON types of the API, and their conversions from and to the messages of the managers.
//!
//! The field names are an interface of other programs: fields are added, never renamed. Their comments are
//! the descriptions in `openapi.json`.

/// Converts a message of the managers that has the same fields. The items of the fields in `lists` are converted too.
macro_rules! from_message {
    ($message:ident => $json:ident { $($field:ident),* } $(lists { $($list:ident),* })?) => {
        impl From<v1::$message> for $json {
            fn from(message: v1::$message) -> Self {
                $json {
                    $($field: message.$field.into(),)*
                    $($($list: message.$list.into_iter().map(Into::into).collect(),)*)?
                }
            }
        }
    };
}

/// Defines an enum that JSON has as a text.
macro_rules! text_enum {
    ($(#[doc = $comment:literal])* $name:ident { $($(#[$note:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[doc = $comment])*
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum $name {
            $($(#[$note])* $variant,)*
            /// A value of another release, which is passed on as it is. Empty if the field is absent.
            Other(Box<str>),
        }

        impl $name {
            pub const NAMES: &[&str] = &[$($text),*];

            pub fn as_str(&self) -> &str {
                match self {
                    $($name::$variant => $text,)*
                    $name::Other(text) => text,
                }
            }

            pub fn is_absent(&self) -> bool {
                self.as_str().is_empty()
            }
        }

        impl Default for $name {
            fn default() -> $name {
                $name::Other(Box::default())
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> $name {
                match text {
                    $($text => $name::$variant,)*
                    _ => $name::Other(text.into()),
                }
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> $name {
                text.as_str().into()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> String {
                value.as_str().to_owned()
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                self.as_str()
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.pad(self.as_str())
            }
        }

        impl utoipa::PartialSchema for $name {
            fn schema() -> super::SchemaOrName {
                super::enum_schema(concat!($($comment),*), Self::NAMES)
            }
        }

        impl utoipa::ToSchema for $name {}
    };
}

/// Gives a type that passes JSON on unread the schema of another type.
macro_rules! described_by {
    ($name:ident, $fields:ty $(, $extend:expr)?) => {
        impl utoipa::PartialSchema for $name {
            fn schema() -> super::SchemaOrName {
                $($extend)?(<$fields as utoipa::PartialSchema>::schema())
            }
        }

        impl ToSchema for $name {
            fn schemas(parts: &mut Vec<(String, super::SchemaOrName)>) {
                <$fields>::schemas(parts);
            }
        }
    };
}

mod calendars;
mod calls;
mod cluster;
mod connectors;
mod credentials;
mod errors;
mod health;
mod logins;
mod pbxs;
mod people;
mod person_export;
mod phones;
mod policy;
mod presence;
mod settings;
mod states;
mod support;
mod tenants;
mod typed;
mod verdicts;

pub use self::people::*;
pub use calendars::*;
pub use calls::*;
pub use cluster::*;
pub use connectors::*;
pub use credentials::*;
pub use errors::*;
pub use health::*;
pub use logins::*;
pub use pbxs::*;
pub use person_export::*;
pub use phones::*;
pub use policy::*;
pub use presence::*;
pub use settings::*;
pub use states::*;
pub use support::*;
pub use tenants::*;
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
pub use verdicts::*;

/// An object whose fields the manual describes.
#[derive(ToSchema)]
pub struct Object {}

type SchemaOrName = RefOr<Schema>;

fn enum_schema(about: &str, names: &[&str]) -> SchemaOrName {
    let about = Some(about.trim()).filter(|about| !about.is_empty());
    ObjectBuilder::new()
        .schema_type(Type::String)
        .description(about)
        .enum_values(Some(names.iter().copied()))
        .into()
}
