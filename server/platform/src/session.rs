//! Per-connection TLS information: whether TLS is in use, and the client certificate's common name.

use std::sync::{Arc, OnceLock};

/// The result of a connection's handshake, which completes before its first request. The transport adds it to each
/// request's extensions.
#[derive(Clone, Debug, Default)]
pub struct TlsSession(Arc<OnceLock<Option<String>>>);

impl TlsSession {
    /// Records a completed handshake, with the common name of the verified client certificate, if there is one.
    pub fn establish(&self, common_name: Option<String>) {
        let _ = self.0.set(common_name.filter(|name| !name.is_empty()));
    }

    /// Returns whether the connection uses TLS. A listener may also accept plaintext.
    pub fn is_established(&self) -> bool {
        self.0.get().is_some()
    }

    /// Returns the common name of the verified client certificate.
    pub fn common_name(&self) -> Option<&str> {
        self.0.get()?.as_deref()
    }
}
