//! Generates uniquely named values with the lengths and contents that the plan specifies.

use mettle_checker::history::Blob;
use mettle_scenarios::settings::{LONGEST_VALUE, Values};
use mettle_world::stream::{Stream, Streams};
use rand::RngCore as _;

use super::{LaneNumber, spread};

/// Budget for the values of one request, in bytes; further values are empty. Leaves space for keys below the server's
/// request size limit.
const REQUEST_BYTES: u64 = 1_400_000;

/// Number of distinct values that are deliberately written repeatedly.
const REPEATED: u64 = 4;

/// Length in bytes of the block that is repeated to pad a long value.
const BLOCK: usize = 61;

/// Generates the values of one operation.
pub(super) struct ValueDraw<'a> {
    settings: &'a Values,
    stream: Stream,
    /// The operation's name, which prefixes its values.
    name: String,
    drawn: u32,
    /// What is left of the request's budget.
    bytes_left: u64,
}

impl ValueDraw<'_> {
    /// Creates the value generator for operation `ordinal` of `lane`.
    pub(super) fn new(
        streams: Streams,
        lane: LaneNumber,
        ordinal: u64,
        settings: &Values,
    ) -> ValueDraw<'_> {
        let stream = streams.open("traffic-value", lane.entity(), ordinal);
        ValueDraw {
            settings,
            stream,
            name: lane.step(ordinal).to_string(),
            drawn: 0,
            bytes_left: REQUEST_BYTES,
        }
    }

    /// Lowers the budget for the request's values.
    pub(super) fn within(self, bytes: u64) -> Self {
        ValueDraw { bytes_left: self.bytes_left.min(bytes), ..self }
    }

    /// Returns the next value. It is unique unless it is empty or one of the deliberately repeated values.
    pub(super) fn next(&mut self) -> Blob {
        self.drawn += 1;
        let name = format!("{}.{}", self.name, self.drawn);
        let Values { least, most, large_permille, binary_permille, repeated_permille } =
            *self.settings;
        if self.permille(repeated_permille) {
            return Blob::from(format!("again.{}", self.stream.below(REPEATED)));
        }
        if most == 0 && large_permille == 0 {
            return Blob::from(name);
        }
        let (low, high) =
            if self.permille(large_permille) { (most, LONGEST_VALUE) } else { (least, most) };
        let length = spread(&mut self.stream, low, high);
        let length = length.min(self.bytes_left);
        let binary = self.permille(binary_permille);
        self.bytes_left -= length;
        if length == 0 {
            return Blob::default();
        }
        Blob::from(&self.filled(name, length as usize, binary)[..])
    }

    /// Returns `name` padded to `length` bytes with a repeating block.
    fn filled(&mut self, name: String, length: usize, binary: bool) -> Vec<u8> {
        if length <= name.len() {
            return name.into_bytes();
        }
        let mut block = [b'.'; BLOCK];
        if binary {
            self.stream.fill_bytes(&mut block);
        }
        unfolded(name + ":", &block, length)
    }

    fn permille(&mut self, chance: u64) -> bool {
        chance > 0 && self.stream.below(1000) < chance
    }
}

/// Splits a long value into its prefix and repeating block. Returns `None` if it is short or does not repeat.
pub(super) fn folded(value: &[u8]) -> Option<(String, Blob)> {
    const SHORT: usize = 3 * BLOCK;
    let begin = value.iter().take(BLOCK).position(|byte| *byte == b':').map_or(0, |at| at + 1);
    let (begin, rest) = value.split_at_checked(begin).filter(|_| value.len() > SHORT)?;
    let block =
        [1, BLOCK].into_iter().find(|block| rest[*block..] == rest[..rest.len() - block])?;
    Some((std::str::from_utf8(begin).ok()?.to_owned(), Blob::from(&rest[..block])))
}

/// Builds a value of `length` bytes from the prefix `begin` and a repeating `block`.
pub(super) fn unfolded(begin: String, block: &[u8], length: usize) -> Vec<u8> {
    let mut value = begin.into_bytes();
    let missing = length.saturating_sub(value.len());
    value.extend(block.iter().cycle().take(missing));
    value
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use mettle_world::host::ClientNumber;
    use proptest::prelude::*;

    use super::*;

    fn values(settings: &Values, seed: u64) -> Vec<Blob> {
        let lane = LaneNumber { client: ClientNumber::traffic(3), lane: 0 };
        let of = |ordinal| {
            let mut draw = ValueDraw::new(Streams::new(seed), lane, ordinal, settings);
            [draw.next(), draw.next(), draw.next()]
        };
        (1..200).flat_map(of).collect()
    }

    proptest! {
        #[test]
        #[ignore = "slow: `cargo ci all` runs it"]
        fn values_are_within_their_lengths_and_told_apart(
            seed: u64, least in 0u64..3000, more in 0u64..3000, binary in 0u64..=1000,
        ) {
            let most = least + more;
            let settings = Values { least, most, binary_permille: binary, ..Values::default() };
            let values = values(&settings, seed);
            let longest = values.iter().map(Blob::len).max().unwrap();
            prop_assert!(longest <= most.max(12) as usize, "{longest}");
            let long: Vec<&Blob> = values.iter().filter(|value| !value.is_empty()).collect();
            prop_assert!(least == 0 || long.len() == values.len());
            prop_assert_eq!(long.iter().collect::<BTreeSet<_>>().len(), long.len());
        }
    }

    #[test]
    fn large_empty_and_repeated_values_come_as_often_as_asked() {
        let settings = Values {
            most: 1 << 10,
            large_permille: 100,
            repeated_permille: 200,
            ..Values::default()
        };
        let values = values(&settings, 7);
        let share =
            |what: &dyn Fn(&Blob) -> bool| values.iter().filter(|value| what(value)).count();
        assert!((90..150).contains(&share(&|value| value.starts_with(b"again."))));
        assert!((30..80).contains(&share(&|value| value.len() > 1 << 10)));
        assert!(share(&|value| value.len() > 1 << 19) > 2);
        assert!((20..80).contains(&share(&|value| value.is_empty())));
    }

    #[test]
    fn a_request_stays_below_the_limit() {
        let settings = Values { least: 1 << 20, most: 1 << 20, ..Values::default() };
        let lane = LaneNumber { client: ClientNumber::traffic(1), lane: 0 };
        let mut draw = ValueDraw::new(Streams::new(1), lane, 1, &settings);
        let bytes: usize = (0..128).map(|_| draw.next().len()).sum();
        assert!((1 << 20..1_450_000).contains(&bytes), "{bytes}");
    }
}
