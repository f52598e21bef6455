//! Runs large conversions between JSON and protobuf outside the async runtime, so that they cannot delay heartbeats.

use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll};

use mettle_core::limits::JSON_INLINE_BYTES_MAX;
use mettle_core::platform::{BoxFuture, Disk, reading};

/// Converts the messages of one body, one at a time.
pub(super) struct Converter<T> {
    /// Used only for its pool of reader threads, which run the large conversions.
    disk: Arc<dyn Disk>,
    /// Bytes converted inline since the body last yielded. Many small messages cost as much as one large one.
    inline_bytes: usize,
    running: Option<BoxFuture<'static, T>>,
}

impl<T: Send + 'static> Converter<T> {
    pub(super) fn new(disk: Arc<dyn Disk>) -> Self {
        Converter { disk, inline_bytes: 0, running: None }
    }

    /// Starts converting a message of `bytes` bytes. [`Converter::poll_result`] returns the result.
    pub(super) fn start(&mut self, bytes: usize, convert: impl FnOnce() -> T + Send + 'static) {
        self.inline_bytes += bytes;
        let is_inline = self.inline_bytes <= crate::threshold!(JSON_INLINE_BYTES_MAX, 64);
        mettle_core::at_limit!("JSON_INLINE_BYTES_MAX", !is_inline);
        if is_inline {
            self.running = Some(Box::pin(ready(convert())));
        } else {
            let disk = self.disk.clone();
            self.inline_bytes = 0;
            self.running = Some(Box::pin(async move { reading(&disk, convert).await }));
        }
    }

    /// Polls for the result of the last conversion. Returns `None` if it was already taken.
    pub(super) fn poll_result(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let Some(running) = &mut self.running else { return Poll::Ready(None) };
        let result = std::task::ready!(running.as_mut().poll(cx));
        self.running = None;
        Poll::Ready(Some(result))
    }

    /// Resets the inline budget. Called when the body yields to wait for input.
    pub(super) fn pause(&mut self) {
        self.inline_bytes = 0;
    }
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use std::future::poll_fn;
    use std::thread;

    use mettle_core::platform::real;

    use super::*;

    #[tokio::test]
    async fn a_large_message_or_many_small_ones_leave_the_runtime() {
        let mut converter = Converter::new(real::platform(&std::env::temp_dir()).unwrap().disk);
        let (all, half) = (JSON_INLINE_BYTES_MAX, JSON_INLINE_BYTES_MAX / 2);
        for (bytes, is_inline) in [(all + 1, false), (half, true), (half, true), (1, false)] {
            converter.start(bytes, || thread::current().id());
            let ran_on = poll_fn(|cx| converter.poll_result(cx)).await.unwrap();
            assert_eq!(ran_on == thread::current().id(), is_inline, "{bytes} bytes");
        }
    }
}
