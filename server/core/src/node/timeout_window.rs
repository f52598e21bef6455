//! The kind of window (see `probe::window`) in which a caller gives up on a call that may yet succeed.

/// Awaits a call to the node, which the simulator can make time out while its outcome is still unknown.
macro_rules! timeout_window {
    ($name:literal, $call:expr) => {{
        let call = $call;
        #[cfg(madsim)]
        let call = async {
            $crate::probe!($name);
            let Some(released) = $crate::probe::held($name) else { return call.await };
            tokio::select! {
                biased;
                result = call => result,
                () = released => Err($crate::node::event::NodeError::Timeout),
            }
        };
        call.await
    }};
}
pub(crate) use timeout_window;
