//! Windows: the places where the server acts on what it read before a wait.
//!
//! Most are open for microseconds. Each has a probe, and the simulator can hold it open while it sends a conflicting
//! request. A normal build contains none of this.

/// Marks the moment between a read and the action that relies on it: `window!("window after read index")`.
#[macro_export]
macro_rules! window {
    ($name:literal) => {
        #[cfg(madsim)]
        {
            $crate::probe!($name);
            if let Some(released) = $crate::probe::held($name) {
                released.await;
            }
        }
    };
}
