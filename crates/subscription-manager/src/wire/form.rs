//! The conversion of a value to its form in a message, and the tables that define both directions at once.
//!
//! A table names every field and variant of both types, so it stops compiling when one of the types changes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use call_rules::ForwardTarget;
use placement::{GroupId, NodeId, PresentityKey};
use presence::package::{self, Package};
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::shard::SubscriptionId;

use super::WireFault;

/// The reason of a malformed command stays at the manager that has refused the command.
pub const REFUSED_ELSEWHERE: &str = "another manager has refused it";

/// A value that has the form `W` in a message.
pub trait WireForm<W>: Sized {
    fn to_wire(&self) -> Result<W, WireFault>;
    fn from_wire(wire: W) -> Result<Self, WireFault>;
}

/// Converts by one expression for each direction, which may use `?`.
macro_rules! convert {
    ($live:ty, $wire:ty, |$value:pat_param| $to:expr, |$form:pat_param| $from:expr) => {
        #[allow(clippy::needless_question_mark)]
        impl WireForm<$wire> for $live {
            fn to_wire(&self) -> Result<$wire, WireFault> {
                let $value = self;
                Ok($to)
            }

            fn from_wire($form: $wire) -> Result<Self, WireFault> {
                Ok($from)
            }
        }
    };
}

/// Converts two structs field by field. `a as b` is a field that is named `a` in the message and `b` in the value.
/// The fields under `local` are not sent, and get the given values at the receiver.
macro_rules! fields {
    (
        $live:ty, $wire:ty { $($field:ident $(as $renamed:ident)?),+ $(,)? }
        $(local { $($local:ident: $default:expr),+ })?
    ) => {
        impl WireForm<$wire> for $live {
            fn to_wire(&self) -> Result<$wire, WireFault> {
                type Wire = $wire;
                let Self { $($($renamed:)? $field,)+ $($($local: _,)+)? } = self;
                Ok(Wire { $($field: WireForm::to_wire($field)?,)+ })
            }

            fn from_wire(wire: $wire) -> Result<Self, WireFault> {
                $(let $field = WireForm::from_wire(wire.$field)?;)+
                Ok(Self { $($($renamed:)? $field,)+ $($($local: $default,)+)? })
            }
        }
    };
}

/// Converts two enums. A row `Variant(a, b) = FORM` has a variant of the value and its form, and `a` and `b` are converted.
/// `to_wire` and `from_wire` have the match arms that apply in one direction only.
macro_rules! variants {
    (
        $live:ty, $wire:ty {$(
            $variant:ident $(($($item:ident),+))? $({ $($field:ident),+ })?
                = $form:ident $(($($items:tt)+))? $({ $($fields:tt)+ })?,
        )+}
        $(to_wire { $($to_wire:tt)+ })?
        $(from_wire { $($from_wire:tt)+ })?
    ) => {
        impl WireForm<$wire> for $live {
            fn to_wire(&self) -> Result<$wire, WireFault> {
                type Wire = $wire;
                Ok(match self {
                    $(Self::$variant $(($($item),+))? $({ $($field),+ })? => {
                        $($(let $item = WireForm::to_wire($item)?;)+)?
                        $($(let $field = WireForm::to_wire($field)?;)+)?
                        Wire::$form $(($($items)+))? $({ $($fields)+ })?
                    })+
                    $($($to_wire)+)?
                })
            }

            fn from_wire(wire: $wire) -> Result<Self, WireFault> {
                type Wire = $wire;
                Ok(match wire {
                    $(Wire::$form $(($($items)+))? $({ $($fields)+ })? => Self::$variant
                        $(($(WireForm::from_wire($item)?),+))?
                        $({ $($field: WireForm::from_wire($field)?),+ })?,)+
                    $($($from_wire)+)?
                })
            }
        }
    };
}

/// Converts two enums without fields whose variants have the same names. Further arms are as in `variants`.
macro_rules! names {
    ($live:ty, $wire:ty { $($name:ident),+ $(,)? } $($arms:tt)*) => {
        variants! { $live, $wire { $($name = $name,)+ } $($arms)* }
    };
}

/// Does the same for an enum of protobuf, whose fields are numbers.
macro_rules! enumeration {
    ($live:ty, $wire:ty { $($name:ident),+ $(,)? } $(to_wire { $($to_wire:tt)+ })?) => {
        names! { $live, $wire { $($name),+ } $(to_wire { $($to_wire)+ })? from_wire {
            Wire::Unspecified => return Err(WireFault::Unknown(stringify!($live))),
        }}
        convert!($live, i32, |value| WireForm::<$wire>::to_wire(value)?.into(), |number| {
            Self::from_wire(<$wire>::try_from(number).unwrap_or_default())?
        });
    };
}

/// Converts a tuple to the fields of a struct.
macro_rules! tuple {
    ($live:ty, $wire:ty { $($field:ident),+ }) => {
        convert!(
            $live,
            $wire,
            |($($field),+)| {
                type Wire = $wire;
                Wire { $($field: WireForm::to_wire($field)?),+ }
            },
            |wire| ($(WireForm::from_wire(wire.$field)?),+)
        );
    };
}

/// Refuses the absence of a protobuf message. prost also reports an unknown kind of a `oneof` as absent.
macro_rules! required {
    ($live:ty, $wire:ty) => {
        convert!($live, Option<$wire>, |value| Some(WireForm::to_wire(value)?), |wire| {
            Self::from_wire(wire.ok_or(WireFault::Unknown(stringify!($live)))?)?
        });
    };
}

/// Converts an enum to a protobuf message that has only `oneof kind`. The table is that of `variants`.
macro_rules! oneof {
    ($live:ty, $wire:ty, $kind:ty { $($rows:tt)+ } $($arms:tt)*) => {
        variants! { $live, $kind { $($rows)+ } $($arms)* }
        required!($live, $kind);
        convert!(
            $live,
            $wire,
            |value| {
                type Wire = $wire;
                Wire { kind: WireForm::to_wire(value)? }
            },
            |wire| Self::from_wire(wire.kind)?
        );
    };
}

/// For types that are their own form.
macro_rules! unchanged {
    ($($type:ty),+) => {
        $(convert!($type, $type, |value| value.to_owned(), |value| value);)+
    };
}

pub(crate) use {convert, enumeration, fields, names, oneof, required, tuple, unchanged, variants};

unchanged!(bool, u16, u32, u64, String, Bytes);
convert!(u16, u32, |number| u32::from(*number), |number| number.try_into().map_err(WireFault::invalid)?);
convert!(usize, u64, |number| *number as u64, |number| number.try_into().map_err(WireFault::invalid)?);
convert!(Cow<'static, str>, String, |text| text.to_string(), |text| text.into());
convert!(Arc<[String]>, Vec<String>, |texts| texts.to_vec(), |texts| texts.into());
convert!(GroupId, u32, |group| group.0, |number| GroupId(number));
convert!(NodeId, u64, |node| node.0, |number| NodeId(number));
convert!(Position, u64, |position| position.0, |number| Position(number));
convert!(Timestamp, u64, |time| time.0, |number| Timestamp(number));
convert!(SubscriptionId, u64, |id| id.0, |number| SubscriptionId(number));
convert!(PresentityKey, String, |key| key.as_str().to_owned(), |text| PresentityKey::restored(&text));
convert!(ForwardTarget, String, |target| target.to_string(), |text| text
    .parse()
    .map_err(WireFault::invalid)?);
convert!(&'static Package, String, |package| package.name.to_owned(), |name| {
    package::find(&name).ok_or(WireFault::Unknown("event package"))?
});

impl<W, T: WireForm<W>> WireForm<Option<W>> for Option<T> {
    fn to_wire(&self) -> Result<Option<W>, WireFault> {
        self.as_ref().map(T::to_wire).transpose()
    }

    fn from_wire(wire: Option<W>) -> Result<Self, WireFault> {
        wire.map(T::from_wire).transpose()
    }
}

impl<W, T: WireForm<W>> WireForm<W> for Box<T> {
    fn to_wire(&self) -> Result<W, WireFault> {
        T::to_wire(self)
    }

    fn from_wire(wire: W) -> Result<Self, WireFault> {
        T::from_wire(wire).map(Box::new)
    }
}

impl<W, T: WireForm<W>> WireForm<W> for Arc<T> {
    fn to_wire(&self) -> Result<W, WireFault> {
        T::to_wire(self)
    }

    fn from_wire(wire: W) -> Result<Self, WireFault> {
        T::from_wire(wire).map(Arc::new)
    }
}

impl<W, T: WireForm<W>> WireForm<Vec<W>> for Vec<T> {
    fn to_wire(&self) -> Result<Vec<W>, WireFault> {
        self.iter().map(T::to_wire).collect()
    }

    fn from_wire(wire: Vec<W>) -> Result<Self, WireFault> {
        wire.into_iter().map(T::from_wire).collect()
    }
}

impl<W, T: WireForm<W> + Ord> WireForm<Vec<W>> for BTreeSet<T> {
    fn to_wire(&self) -> Result<Vec<W>, WireFault> {
        self.iter().map(T::to_wire).collect()
    }

    fn from_wire(wire: Vec<W>) -> Result<Self, WireFault> {
        wire.into_iter().map(T::from_wire).collect()
    }
}

impl<W, K: Clone + Ord, V: Clone> WireForm<Vec<W>> for BTreeMap<K, V>
where
    (K, V): WireForm<W>,
{
    fn to_wire(&self) -> Result<Vec<W>, WireFault> {
        self.clone().into_iter().map(|entry| entry.to_wire()).collect()
    }

    fn from_wire(wire: Vec<W>) -> Result<Self, WireFault> {
        wire.into_iter().map(<(K, V)>::from_wire).collect()
    }
}
