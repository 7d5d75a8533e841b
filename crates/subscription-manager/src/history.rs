//! Writes and reads the history on the disk of this manager, and fills its gaps from other managers.

pub(crate) mod codec;
pub(crate) mod gaps;
pub(crate) mod reader;
pub(crate) mod writer;
