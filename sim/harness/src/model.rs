//! The cluster model. See [`mettle_observe::model`].

#[cfg(madsim)]
pub(crate) use mettle_observe::model::Listed;
pub(crate) use mettle_observe::model::{Flags, Impairment, Machine, Model, RESERVED_KEYS, Role};
