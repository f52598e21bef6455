//! The type of future that the platform and the hook share.

use std::pin::Pin;

/// The boxed future type that the platform traits return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
