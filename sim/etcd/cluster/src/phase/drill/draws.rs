//! A drill's random stream, which can return to the position at which a step began in an earlier run.

use mettle_world::stream::Stream;

pub(super) struct Draws {
    start: Stream,
    stream: Stream,
    position: u32,
}

impl Draws {
    pub(super) fn new(stream: Stream) -> Draws {
        Draws { start: stream.clone(), stream, position: 0 }
    }

    pub(super) fn position(&self) -> u32 {
        self.position
    }

    pub(super) fn seek(&mut self, position: u32) {
        (self.stream, self.position) = (self.start.clone(), 0);
        while self.position < position {
            self.below(1);
        }
    }

    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.position += 1;
        self.stream.below(limit)
    }

    pub(super) fn between(&mut self, low: u64, high: u64) -> u64 {
        self.position += 1;
        self.stream.between(low, high)
    }
}

#[cfg(test)]
mod tests {
    use mettle_world::stream::Streams;

    use super::*;

    #[test]
    fn a_position_repeats_its_draws() {
        let mut draws = Draws::new(Streams::new(1).open("test", 0, 0));
        draws.below(7);
        draws.between(3, 9);
        let (position, first) = (draws.position(), draws.below(u64::MAX));
        draws.seek(position);
        assert_eq!(draws.below(u64::MAX), first);
    }
}
