//! Released interfaces that the server itself no longer uses.

use std::sync::Arc;

use crate::node::storage::ballast::Ballast;
use crate::platform::Disk;

impl Ballast {
    /// Tries to reserve the space. Returns whether the ballast is now held, and discards any error.
    pub async fn hold(self: &Arc<Ballast>, disk: &Arc<dyn Disk>) -> bool {
        self.reserve(disk).await.unwrap_or(false)
    }
}
