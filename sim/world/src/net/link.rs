//! One direction of a link between two hosts: computes each segment's delay.

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::fault::{Injected, LinkFault, NetEffect};
use crate::stream::{FaultId, Latency, Stream, TimeKeyedRng};

/// When blocked data is delivered after a fault is healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    /// At the sender's next retransmission timeout.
    UntilRetransmitted,
    /// Immediately.
    UntilHealed,
}

/// Network configuration. It applies to all links unless a fault overrides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetConfig {
    /// One-way latency between two hosts.
    pub latency: Latency,
    /// One-way latency from a host to itself.
    pub loopback: Latency,
    /// Initial retransmission timeout (ns). Doubles after each attempt.
    pub retransmit_ns: u64,
    /// TCP user timeout: how long data may stay unacknowledged before the connection is aborted (ns).
    pub user_timeout_ns: u64,
    /// Initial SYN retry interval (ns). Doubles after each attempt.
    pub dial_retry_ns: u64,
    /// Connect timeout (ns).
    pub dial_timeout_ns: u64,
    /// Maximum bytes in flight or unread, per direction of a connection.
    pub window: usize,
    /// Maximum segment size, in bytes.
    pub segment: usize,
    /// Probability that a killed process's connection loses a suffix of its in-flight data (parts per million).
    pub tail_lost_ppm: u32,
}

impl Default for NetConfig {
    fn default() -> NetConfig {
        let (us, ms, s) = (1_000, 1_000_000, 1_000_000_000);
        NetConfig {
            latency: Latency {
                base_ns: 250 * us,
                jitter_ns: 500 * us,
                tail_ppm: 5_000,
                tail_ns: 20 * ms,
            },
            loopback: Latency::uniform(10 * us, 10 * us),
            retransmit_ns: 200 * ms,
            user_timeout_ns: 15 * s,
            dial_retry_ns: s,
            dial_timeout_ns: 60 * s,
            window: 256 << 10,
            segment: usize::MAX,
            tail_lost_ppm: 0,
        }
    }
}

/// One direction of a link.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) latency: Latency,
    dice: TimeKeyedRng,
    pub(super) faults: Vec<Injected>,
    /// Time at which the receiver last read data from this link (ns).
    pub(super) heard_ns: u64,
    /// Time at which the bandwidth-limited queue becomes empty (ns).
    free_at_ns: u64,
    backoff_max_ns: u64,
    /// A peer message waiting to be overtaken.
    pub(super) held_message: Option<(FaultId, Bytes)>,
}

/// The outcome of sending one segment over a link.
pub(super) struct Transit {
    /// Total delay, including retransmissions (ns).
    pub(super) delay_ns: u64,
    /// Effects to add to each fault's counters.
    pub(super) effects: Vec<(FaultId, NetEffect)>,
}

impl Link {
    pub(super) fn new(latency: Latency, dice: TimeKeyedRng, backoff_max_ns: u64) -> Link {
        Link {
            latency,
            dice,
            faults: Vec::new(),
            heard_ns: 0,
            free_at_ns: 0,
            backoff_max_ns,
            held_message: None,
        }
    }

    /// Empties the bandwidth queue if no bandwidth limit remains.
    pub(super) fn empty_queue(&mut self, now_ns: u64) {
        if !self.faults.iter().any(|f| matches!(f.fault, LinkFault::Bandwidth { .. })) {
            self.free_at_ns = self.free_at_ns.min(now_ns);
        }
    }

    /// Computes a segment's delay, and flips a bit in `bytes` if a corruption fault fires.
    ///
    /// Faults have their own random streams, so they do not change the link's base latency draws.
    pub(super) fn transit(
        &mut self,
        now_ns: u64,
        config: &NetConfig,
        bytes: Option<&mut Bytes>,
    ) -> Transit {
        let len = bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
        let mut delay_ns = self.latency.draw(self.dice.at(now_ns));
        let mut effects = Vec::new();
        let mut corrupted = None;
        for Injected { id, fault, dice } in &mut self.faults {
            let stream = dice.at(now_ns);
            let mut effect = NetEffect::default();
            match *fault {
                LinkFault::Slow(latency) => {
                    let slow_ns = latency.draw(stream);
                    let more_ns = slow_ns.saturating_sub(delay_ns);
                    delay_ns = slow_ns;
                    if more_ns > 0 {
                        effect = NetEffect { bytes_delayed: len, delay_ns: more_ns, ..effect };
                    }
                }
                LinkFault::Loss { ppm } => {
                    let (lost, more_ns) = retransmissions(stream, ppm, config, self.backoff_max_ns);
                    delay_ns += more_ns;
                    effect = NetEffect { segments_lost: lost, delay_ns: more_ns, ..effect };
                }
                LinkFault::Bandwidth { bytes_per_s } => {
                    let start_ns = self.free_at_ns.max(now_ns);
                    let queued_ns = start_ns - now_ns;
                    self.free_at_ns =
                        start_ns + len.saturating_mul(1_000_000_000) / bytes_per_s.max(1);
                    delay_ns += self.free_at_ns - now_ns;
                    if queued_ns > 0 {
                        effect = NetEffect { bytes_queued: len, delay_ns: queued_ns, ..effect };
                    }
                }
                LinkFault::Corrupt { ppm } if len > 0 && stream.chance(ppm) => {
                    corrupted = Some(stream.below(len * 8));
                    effect.bits_flipped = 1;
                }
                _ => {}
            }
            if effect != NetEffect::default() {
                effects.push((*id, effect));
            }
        }
        if let (Some(bit), Some(bytes)) = (corrupted, bytes) {
            let mut copy = BytesMut::from(&bytes[..]);
            copy[(bit / 8) as usize] ^= 1 << (bit % 8);
            *bytes = copy.freeze();
        }
        Transit { delay_ns, effects }
    }
}

/// Draws how many times a segment is lost before it arrives, and returns that count and the resulting delay (ns).
fn retransmissions(
    stream: &mut Stream,
    ppm: u32,
    config: &NetConfig,
    backoff_max_ns: u64,
) -> (u64, u64) {
    let (mut lost, mut waited_ns, mut timeout_ns) = (0, 0, config.retransmit_ns);
    while stream.chance(ppm) && waited_ns < config.user_timeout_ns {
        lost += 1;
        waited_ns += timeout_ns;
        timeout_ns = (timeout_ns * 2).min(backoff_max_ns);
    }
    (lost, waited_ns)
}
