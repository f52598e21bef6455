//! Example-based and property tests that the simulated network behaves like TCP.

mod random_faults;

use std::io::ErrorKind;
use std::task::{Poll, Waker};

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::member::Member;
use crate::stream::{Latency, MILLION};
use crate::trace::Keep;

const A: Host = Host::Member(Member::new(1));
const B: Host = Host::Member(Member::new(2));
const CUT: FaultId = FaultId(1);
const MS: u64 = 1_000_000;
const S: u64 = 1_000 * MS;

fn process(host: Host, incarnation: u64) -> Process {
    Process { host, incarnation }
}

/// Test fixture: two hosts and a connection between them.
pub(super) struct Fixture {
    pub(super) net: Network,
    now: u64,
    pub(super) a: EndId,
    b: EndId,
}

impl Fixture {
    pub(super) fn new(seed: u64) -> Fixture {
        let config = NetConfig { latency: Latency::uniform(MS, MS), ..NetConfig::default() };
        let trace = Trace::new(Keep::Nothing);
        let mut net = Network::new(Streams::new(seed), config, trace);
        net.boot(0, A);
        net.boot(0, B);
        net.listen(0, process(B, 1), 2380).unwrap();
        let Ok(Syn::Travels(there)) = net.dial(0, process(A, 1), B) else {
            panic!("the SYN was lost on a healthy link")
        };
        let Ok(Answer::Accepted(a, back)) = net.answer(there, process(A, 1), B, 2380) else {
            panic!("the listener did not accept the SYN")
        };
        let Poll::Ready(Ok((b, from))) = net.accept(process(B, 1), 2380, Waker::noop()) else {
            panic!("the backlog is empty")
        };
        assert_eq!(from.ip(), A.ip());
        Fixture { net, now: there + back, a, b }
    }

    pub(super) fn write(&mut self, end: EndId, bytes: &[u8]) -> Write {
        self.net.write(self.now, end, &[std::io::IoSlice::new(bytes)], Waker::noop())
    }

    fn read(&mut self, end: EndId) -> Read {
        self.net.read(self.now, end, 1 << 20, Waker::noop())
    }

    /// Reads everything that arrives at `end` within `for_ns`.
    fn gather(&mut self, end: EndId, for_ns: u64) -> (Vec<u8>, Read) {
        let until = self.now + for_ns;
        let mut bytes = Vec::new();
        loop {
            match self.read(end) {
                Read::Bytes(more) => bytes.extend_from_slice(&more),
                Read::Wait(Some(at)) if at <= until => self.now = at.max(self.now + 1),
                last => {
                    self.now = until;
                    return (bytes, last);
                }
            }
        }
    }
}

#[test]
fn bytes_take_the_links_latency() {
    let mut fixture = Fixture::new(1);
    let start = fixture.now;
    assert_eq!(fixture.write(fixture.a, b"hello"), Write::Taken(5));
    let Read::Wait(Some(at)) = fixture.read(fixture.b) else {
        panic!("expected the data to be in flight")
    };
    assert!((start + MS..=start + 2 * MS).contains(&at));
    fixture.now = at;
    assert_eq!(fixture.read(fixture.b), Read::Bytes(Bytes::from_static(b"hello")));
    assert_eq!(fixture.read(fixture.b), Read::Wait(None));
}

#[test]
fn a_full_window_holds_the_writer_until_the_reader_reads() {
    let mut fixture = Fixture::new(1);
    let window = fixture.net.config().window;
    assert_eq!(fixture.write(fixture.a, &vec![7; window + 10]), Write::Taken(window));
    assert_eq!(fixture.write(fixture.a, b"more"), Write::Wait(None));
    assert_eq!(fixture.gather(fixture.b, 10 * MS).0.len(), window);
    assert_eq!(fixture.write(fixture.a, b"more"), Write::Taken(4));
}

#[test]
fn a_cut_holds_bytes_and_a_fin_until_the_next_retransmission() {
    let mut fixture = Fixture::new(1);
    fixture.write(fixture.a, b"under way ");
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Cut);
    fixture.write(fixture.a, b"held");
    let a = fixture.a;
    fixture.net.shut(fixture.now, a);
    assert_eq!(fixture.gather(fixture.b, S), (Vec::new(), Read::Wait(None)));
    let healed = fixture.now;
    fixture.net.heal(healed, CUT);
    let Read::Wait(Some(at)) = fixture.read(fixture.b) else {
        panic!("expected a retransmission in flight")
    };
    // Lost at 0, sent again at 200, 600 and 1400 ms.
    assert!(at > healed + 390 * MS && at < healed + 410 * MS, "{}", at - healed);
    assert_eq!(fixture.gather(fixture.b, S), (b"under way held".to_vec(), Read::End));
    assert_eq!(fixture.net.effect(CUT).bytes_held, 14);
}

#[test]
fn a_clog_lets_everything_flow_at_once() {
    let mut fixture = Fixture::new(1);
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Clog);
    fixture.write(fixture.a, b"held");
    fixture.now += 300 * MS;
    fixture.net.heal(fixture.now, CUT);
    assert_eq!(fixture.gather(fixture.b, 3 * MS).0, b"held");
}

#[test]
fn one_way_cuts_leave_the_other_way_open() {
    let mut fixture = Fixture::new(1);
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Cut);
    fixture.write(fixture.b, b"to a");
    fixture.write(fixture.a, b"to b");
    assert_eq!(fixture.gather(fixture.a, 10 * MS).0, b"to a");
    assert_eq!(fixture.gather(fixture.b, 10 * MS).0, b"");
    // Both ends wait for acknowledgements that never come.
    for end in [fixture.a, fixture.b] {
        fixture.now += 16 * S;
        assert_eq!(fixture.read(end), Read::Failed(ErrorKind::TimedOut));
    }
    assert_eq!(fixture.net.effect(CUT).connections_timed_out, 2);
}

#[test]
fn a_cut_takes_the_acknowledgements_of_what_is_on_its_way() {
    let mut fixture = Fixture::new(1);
    fixture.write(fixture.b, b"under way");
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Cut);
    assert_eq!(fixture.gather(fixture.a, 10 * MS).0, b"under way");
    fixture.now += 16 * S;
    assert_eq!(fixture.read(fixture.b), Read::Failed(ErrorKind::TimedOut));
}

#[test]
fn a_killed_process_resets_its_connections() {
    let mut fixture = Fixture::new(1);
    fixture.net.kill(fixture.now, A);
    assert_eq!(fixture.gather(fixture.b, 10 * MS).1, Read::Failed(ErrorKind::ConnectionReset));
    assert!(matches!(fixture.read(fixture.a), Read::Failed(_)));
    for end in [fixture.a, fixture.b] {
        fixture.net.close(fixture.now, end);
    }
    assert_eq!(fixture.net.connections(), 0);
    assert!(
        fixture.net.dial(fixture.now, process(A, 1), B).is_err(),
        "a dead process must not dial"
    );
    assert!(fixture.net.listen(fixture.now, process(A, 1), 1).is_err());
    assert_eq!(fixture.net.boot(fixture.now, A), 2);
    assert!(
        fixture.net.listen(fixture.now, process(A, 1), 1).is_err(),
        "an old incarnation must not listen"
    );
    assert!(fixture.net.listen(fixture.now, process(A, 2), 1).is_ok());
}

#[test]
fn a_machine_without_power_is_silent_until_it_is_back() {
    let mut fixture = Fixture::new(1);
    fixture.net.power_off(fixture.now, B);
    fixture.write(fixture.a, b"anyone?");
    assert!(matches!(fixture.gather(fixture.a, 5 * S).1, Read::Wait(Some(_))));
    assert_eq!(fixture.net.dial(fixture.now, process(A, 1), B).unwrap(), Syn::Vanishes);
    fixture.net.boot(fixture.now, B);
    assert_eq!(fixture.gather(fixture.a, 5 * S).1, Read::Failed(ErrorKind::ConnectionReset));
    let refused = fixture.net.answer(fixture.now, process(A, 1), B, 2380).unwrap();
    assert!(matches!(refused, Answer::Refused(_)), "listeners must not survive a reboot");
}

#[test]
fn a_reset_into_a_cut_is_lost() {
    let mut fixture = Fixture::new(1);
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Cut);
    fixture.net.kill(fixture.now, A);
    assert_eq!(fixture.gather(fixture.b, 60 * S).1, Read::Wait(None));
    fixture.net.heal(fixture.now, CUT);
    fixture.write(fixture.b, b"still there?");
    assert_eq!(fixture.gather(fixture.b, S).1, Read::Failed(ErrorKind::ConnectionReset));
}

#[test]
fn connections_are_reset_in_three_ways() {
    let fault = FaultId(9);
    let mut both = Fixture::new(1);
    assert_eq!(both.net.reset(both.now, fault, A, B, Reset::Both), 1);
    assert!(matches!(both.read(both.a), Read::Failed(ErrorKind::ConnectionReset)));
    assert!(matches!(both.read(both.b), Read::Failed(ErrorKind::ConnectionReset)));

    let mut half = Fixture::new(1);
    half.net.reset(half.now, fault, A, B, Reset::HalfOpen);
    assert!(matches!(half.read(half.a), Read::Failed(ErrorKind::ConnectionReset)));
    assert_eq!(
        half.gather(half.b, 60 * S).1,
        Read::Wait(None),
        "b must not see the reset before it sends"
    );
    half.write(half.b, b"?");
    assert_eq!(half.gather(half.b, S).1, Read::Failed(ErrorKind::ConnectionReset));

    let mut silent = Fixture::new(1);
    silent.net.reset(silent.now, fault, A, B, Reset::Silent);
    silent.write(silent.a, b"?");
    assert_eq!(silent.gather(silent.b, 60 * S), (Vec::new(), Read::Wait(None)));
    assert_eq!(silent.read(silent.a), Read::Failed(ErrorKind::TimedOut));
    assert_eq!(silent.net.effect(fault).bytes_held, 1);
}

#[test]
fn a_host_that_does_not_read_leaves_bytes_in_its_socket() {
    let mut fixture = Fixture::new(1);
    let window = fixture.net.config().window;
    fixture.net.inject(fixture.now, FaultId(1), A, B, LinkFault::Unread);
    assert_eq!(fixture.write(fixture.a, &vec![7; window]), Write::Taken(window));
    assert_eq!(fixture.gather(fixture.b, S), (Vec::new(), Read::Wait(None)), "nothing is read");
    assert_eq!(fixture.write(fixture.a, b"more"), Write::Wait(None), "the socket is full");
    assert_eq!(
        fixture.write(fixture.b, b"back"),
        Write::Taken(4),
        "the reverse direction must stay open"
    );
    assert!(fixture.net.effect(FaultId(1)).reads_refused > 0);
    fixture.net.heal(fixture.now, FaultId(1));
    assert_eq!(fixture.gather(fixture.b, S).0.len(), window);
}

#[test]
fn a_write_goes_out_in_segments_and_a_killed_process_may_lose_the_last_of_them() {
    let bytes: Vec<u8> = (0..200).collect();
    let mut cut_inside = 0;
    for seed in 0..40 {
        let mut fixture = Fixture::new(seed);
        fixture.net.config.segment = 16;
        fixture.net.config.tail_lost_ppm = MILLION;
        let mut sent = 0;
        while sent < bytes.len() {
            let Write::Taken(taken) = fixture.write(fixture.a, &bytes[sent..]) else {
                panic!("the window is unexpectedly full")
            };
            assert!((1..=16).contains(&taken));
            sent += taken;
        }
        fixture.net.kill(fixture.now, A);
        fixture.net.check_invariants();
        let (left, end) = fixture.gather(fixture.b, S);
        assert_eq!(left, bytes[..left.len()], "the received bytes must be a prefix of those sent");
        assert_eq!(end, Read::Failed(ErrorKind::ConnectionReset));
        cut_inside += u32::from(left.len() % 16 != 0);
    }
    assert!(cut_inside > 20, "only {cut_inside} of 40 streams were cut inside a segment");
}

#[test]
fn dials_are_refused_or_hang_as_faults_say() {
    let mut fixture = Fixture::new(1);
    fixture.net.inject(fixture.now, FaultId(1), A, B, LinkFault::RefuseConnect);
    let refused = fixture.net.answer(fixture.now, process(A, 1), B, 2380).unwrap();
    assert!(matches!(refused, Answer::Refused(_)));
    fixture.net.heal(fixture.now, FaultId(1));
    fixture.net.inject(fixture.now, FaultId(2), A, B, LinkFault::HangConnect);
    assert_eq!(fixture.net.dial(fixture.now, process(A, 1), B).unwrap(), Syn::Vanishes);
    assert_eq!(fixture.net.effect(FaultId(1)).dials_refused, 1);
    assert_eq!(fixture.net.effect(FaultId(2)).dials_hung, 1);
    assert_eq!(
        fixture.write(fixture.a, b"x"),
        Write::Taken(1),
        "existing connections must be unaffected"
    );
}

#[test]
fn slow_lossy_and_narrow_links_count_what_they_did() {
    let slow = LinkFault::Slow(Latency::fixed(100 * MS));
    for (fault, least_ns) in [
        (slow, 100 * MS),
        (LinkFault::Loss { ppm: MILLION / 5 }, MS),
        (LinkFault::Bandwidth { bytes_per_s: 10_000 }, 100 * MS),
    ] {
        let mut fixture = Fixture::new(1);
        let start = fixture.now;
        fixture.net.inject(start, CUT, A, B, fault);
        for _ in 0..20 {
            fixture.write(fixture.a, &[0; 100]);
        }
        let Read::Wait(Some(at)) = fixture.net.read(start, fixture.b, 1, Waker::noop()) else {
            panic!("expected the data to be in flight")
        };
        assert!(at >= start + least_ns || matches!(fault, LinkFault::Bandwidth { .. }));
        assert_eq!(fixture.gather(fixture.b, 30 * S).0.len(), 2_000, "{fault:?}");
        let effect = fixture.net.effect(CUT);
        assert!(effect.delay_ns > 0, "{fault:?} {effect:?}");
    }
}

#[test]
fn nothing_queues_or_is_lost_longer_than_its_fault() {
    for (fault, most_ns) in [
        (LinkFault::Bandwidth { bytes_per_s: 1_000 }, 50 * MS),
        (LinkFault::Loss { ppm: MILLION }, 2 * S),
        (LinkFault::Loss { ppm: MILLION / 4 * 3 }, 2 * S),
    ] {
        let mut fixture = Fixture::new(1);
        fixture.net.inject(fixture.now, CUT, A, B, fault);
        for _ in 0..20 {
            fixture.write(fixture.a, &[7; 1_000]);
        }
        let before = fixture.gather(fixture.b, S).0.len();
        assert!(before < 20_000, "{fault:?}");
        fixture.net.heal(fixture.now, CUT);
        assert_eq!(before + fixture.gather(fixture.b, most_ns).0.len(), 20_000, "{fault:?}");
    }
}

#[test]
fn corruption_flips_one_bit() {
    let mut fixture = Fixture::new(1);
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Corrupt { ppm: MILLION });
    fixture.write(fixture.a, &[0; 64]);
    let (bytes, _) = fixture.gather(fixture.b, 10 * MS);
    assert_eq!(bytes.iter().map(|byte| byte.count_ones()).sum::<u32>(), 1);
    assert_eq!(fixture.net.effect(CUT).bits_flipped, 1);
}

#[test]
fn a_corrupted_connection_is_listed_if_closed_after_its_fault() {
    let listed = |ppm: u32, before_close: fn(&mut Network)| {
        let mut fixture = Fixture::new(1);
        fixture.now = S;
        fixture.net.inject(S, CUT, A, B, LinkFault::Corrupt { ppm });
        fixture.write(fixture.a, &[0; 64]);
        before_close(&mut fixture.net);
        fixture.net.close(3 * S, fixture.a);
        fixture.net.close(4 * S, fixture.b);
        fixture.net.corrupted_connections()
    };
    assert_eq!(listed(MILLION, |net| net.heal(2 * S, CUT)), [([A, B], S..3 * S)]);
    assert!(listed(0, |net| net.heal(2 * S, CUT)).is_empty());
    assert!(listed(MILLION, |_| ()).is_empty());
    let killed = listed(MILLION, |net| {
        net.heal(2 * S, CUT);
        net.kill(2 * S, B);
    });
    assert!(killed.is_empty());
}

#[test]
fn peer_messages_are_copied_and_overtaken() {
    let mut fixture = Fixture::new(1);
    let message = |n: u8| Bytes::copy_from_slice(&[n]);
    assert_eq!(fixture.net.peer_message(0, A, B, message(1)), [message(1)]);
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Duplicate { ppm: MILLION });
    assert_eq!(fixture.net.peer_message(0, A, B, message(2)), [message(2), message(2)]);
    fixture.net.heal(fixture.now, CUT);
    fixture.net.inject(fixture.now, CUT, A, B, LinkFault::Reorder { ppm: MILLION });
    assert!(fixture.net.peer_message(0, A, B, message(3)).is_empty());
    assert_eq!(fixture.net.peer_message(0, A, B, message(4)), [message(4), message(3)]);
    let effect = fixture.net.effect(CUT);
    assert_eq!((effect.messages_duplicated, effect.messages_reordered), (1, 1));
}

#[test]
fn a_fault_elsewhere_changes_no_latency_here() {
    let arrivals = |with_fault: bool| {
        let mut fixture = Fixture::new(3);
        if with_fault {
            let slow = LinkFault::Slow(Latency::uniform(MS, 50 * MS));
            fixture.net.inject(fixture.now, CUT, B, A, slow);
            fixture.net.inject(fixture.now, FaultId(2), A, B, LinkFault::Corrupt { ppm: 500_000 });
        }
        (0..50u64)
            .map(|round| {
                fixture.now += 10 * MS;
                fixture.write(fixture.b, b"other way");
                fixture.write(fixture.a, b"this way");
                let Read::Wait(Some(at)) = fixture.read(fixture.b) else { panic!("round {round}") };
                fixture.gather(fixture.b, 5 * MS);
                at
            })
            .collect::<Vec<_>>()
    };
    assert_eq!(arrivals(false), arrivals(true));
}

/// An operation or fault that does not break a connection.
#[derive(Clone, Debug)]
enum Event {
    Write { from_a: bool, len: usize },
    Read { at_a: bool, limit: usize },
    Cut { id: u32, a_to_b: bool, clog: bool },
    Heal { id: u32 },
    Slow { id: u32, a_to_b: bool },
    Pass { ms: u64 },
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (any::<bool>(), 1usize..5_000).prop_map(|(from_a, len)| Event::Write { from_a, len }),
        4 => (any::<bool>(), 1usize..9_000).prop_map(|(at_a, limit)| Event::Read { at_a, limit }),
        1 => (0u32..4, any::<bool>(), any::<bool>())
            .prop_map(|(id, a_to_b, clog)| Event::Cut { id, a_to_b, clog }),
        2 => (0u32..4).prop_map(|id| Event::Heal { id }),
        1 => (0u32..4, any::<bool>()).prop_map(|(id, a_to_b)| Event::Slow { id, a_to_b }),
        4 => (1u64..150).prop_map(|ms| Event::Pass { ms }),
    ]
}

/// Returns test bytes whose values depend on their offset in the stream.
fn pattern(from: usize, len: usize) -> Vec<u8> {
    (from..from + len).map(|at| (at * 31 + at / 256) as u8).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn every_byte_arrives_once_and_in_order(
        seed: u64,
        events in prop::collection::vec(event(), 0..80),
    ) {
        let mut fixture = Fixture::new(seed);
        let mut sent = [0usize; 2];
        let mut received = [Vec::new(), Vec::new()];
        for event in events {
            let now = fixture.now;
            match event {
                Event::Write { from_a, len } => {
                    let (end, side) = if from_a { (fixture.a, 0) } else { (fixture.b, 1) };
                    if let Write::Taken(len) = fixture.write(end, &pattern(sent[side], len)) {
                        sent[side] += len;
                    }
                }
                Event::Read { at_a, limit } => {
                    let (end, side) = if at_a { (fixture.a, 1) } else { (fixture.b, 0) };
                    match fixture.net.read(now, end, limit, Waker::noop()) {
                        Read::Bytes(bytes) => received[side].extend_from_slice(&bytes),
                        Read::Wait(_) => {}
                        other => prop_assert!(false, "{other:?}"),
                    }
                }
                Event::Cut { id, a_to_b, clog } => {
                    let (from, to) = if a_to_b { (A, B) } else { (B, A) };
                    let fault = if clog { LinkFault::Clog } else { LinkFault::Cut };
                    fixture.net.inject(now, FaultId(id), from, to, fault);
                }
                Event::Slow { id, a_to_b } => {
                    let (from, to) = if a_to_b { (A, B) } else { (B, A) };
                    let slow = LinkFault::Slow(Latency::uniform(MS, 80 * MS));
                    fixture.net.inject(now, FaultId(id), from, to, slow);
                }
                Event::Heal { id } => fixture.net.heal(now, FaultId(id)),
                Event::Pass { ms } => fixture.now += ms * MS,
            }
            fixture.net.check_invariants();
        }
        (0..4).for_each(|id| fixture.net.heal(fixture.now, FaultId(id)));
        let ends = [fixture.b, fixture.a];
        for (side, end) in ends.into_iter().enumerate() {
            fixture.net.shut(fixture.now, end.peer());
            let (rest, last) = fixture.gather(end, 60 * S);
            received[side].extend_from_slice(&rest);
            prop_assert_eq!(last, Read::End);
            prop_assert_eq!(&received[side], &pattern(0, sent[side]));
        }
        for end in ends {
            fixture.net.close(fixture.now, end);
        }
        prop_assert_eq!(fixture.net.connections(), 0);
    }
}
