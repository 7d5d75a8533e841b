//! Tests of the documents: from received bytes to the composed document.

mod calls;
mod captured;
mod hostile;
mod location;
mod phones;
mod policy;
mod properties;
mod status;
mod support;
mod truth;
