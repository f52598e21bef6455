//! Counts the gRPC messages in a body that arrives in arbitrary pieces.

use mettle_core::transport::PREFIX_BYTES;

/// The position within a stream of length-prefixed messages.
#[derive(Default)]
pub(super) struct MessageCounter {
    /// Bytes of the current prefix seen so far.
    prefix_bytes: usize,
    /// While in a prefix, the length decoded so far. After the prefix, the number of message bytes remaining.
    length: u32,
}

impl MessageCounter {
    /// Returns the number of messages whose prefix ends in `bytes`, the next piece of the body.
    pub(super) fn begun_in(&mut self, mut bytes: &[u8]) -> u64 {
        let mut begun = 0;
        while let Some((&byte, rest)) = bytes.split_first() {
            if self.prefix_bytes == 0 && self.length > 0 {
                let skipped = bytes.len().min(self.length as usize);
                (bytes, self.length) = (&bytes[skipped..], self.length - skipped as u32);
                continue;
            }
            // Shifting in the four length bytes pushes the leading compression flag out of the `u32`.
            (bytes, self.length) = (rest, self.length << 8 | u32::from(byte));
            self.prefix_bytes = (self.prefix_bytes + 1) % PREFIX_BYTES;
            begun += u64::from(self.prefix_bytes == 0);
        }
        begun
    }
}

#[test]
fn the_count_does_not_depend_on_the_pieces() {
    let body = [1, 0, 0, 0, 2, 7, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7];
    for size in 1..=body.len() {
        let mut counter = MessageCounter::default();
        assert_eq!(
            body.chunks(size).map(|piece| counter.begun_in(piece)).sum::<u64>(),
            3,
            "{size}"
        );
    }
}
