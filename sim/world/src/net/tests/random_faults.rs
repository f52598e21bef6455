//! Checks that the network's invariants hold under random kills, power losses, resets, cuts and closes.

use super::*;

/// An operation or fault on two hosts and their connections.
#[derive(Clone, Debug)]
enum Action {
    Dial { from_a: bool },
    Accept { at_a: bool },
    Write { end: usize, len: usize },
    Read { end: usize, limit: usize },
    Shut { end: usize },
    Close { end: usize },
    Inject { id: u32, a_to_b: bool, fault: usize },
    Heal { id: u32 },
    Reset { id: u32, how: usize },
    Kill { a: bool },
    PowerOff { a: bool },
    Boot { a: bool },
    Pass { ms: u64 },
}

const FAULTS: [LinkFault; 6] = [
    LinkFault::Cut,
    LinkFault::Clog,
    LinkFault::Loss { ppm: MILLION / 2 },
    LinkFault::Slow(Latency::fixed(20_000 * MS)),
    LinkFault::HangConnect,
    LinkFault::RefuseConnect,
];
const RESETS: [Reset; 3] = [Reset::Both, Reset::HalfOpen, Reset::Silent];

fn action() -> impl Strategy<Value = Action> {
    let end = 0usize..12;
    prop_oneof![
        3 => any::<bool>().prop_map(|from_a| Action::Dial { from_a }),
        3 => any::<bool>().prop_map(|at_a| Action::Accept { at_a }),
        9 => (end.clone(), 1usize..400_000).prop_map(|(end, len)| Action::Write { end, len }),
        9 => (end.clone(), 1usize..400_000).prop_map(|(end, limit)| Action::Read { end, limit }),
        1 => end.clone().prop_map(|end| Action::Shut { end }),
        2 => end.prop_map(|end| Action::Close { end }),
        2 => (0u32..4, any::<bool>(), 0..FAULTS.len())
            .prop_map(|(id, a_to_b, fault)| Action::Inject { id, a_to_b, fault }),
        2 => (0u32..4).prop_map(|id| Action::Heal { id }),
        1 => (0u32..4, 0..RESETS.len()).prop_map(|(id, how)| Action::Reset { id, how }),
        1 => any::<bool>().prop_map(|a| Action::Kill { a }),
        1 => any::<bool>().prop_map(|a| Action::PowerOff { a }),
        2 => any::<bool>().prop_map(|a| Action::Boot { a }),
        6 => (1u64..8_000).prop_map(|ms| Action::Pass { ms }),
    ]
}

/// Two hosts and the connection ends that their applications have obtained.
struct Hosts {
    fixture: Fixture,
    ends: Vec<EndId>,
    incarnations: [u64; 2],
}

impl Hosts {
    fn process(&self, a: bool) -> Process {
        if a { process(A, self.incarnations[0]) } else { process(B, self.incarnations[1]) }
    }

    /// Maps `number` to one of the connection ends, which may already be closed.
    fn end(&self, number: usize) -> EndId {
        self.ends[number % self.ends.len()]
    }

    fn apply(&mut self, action: &Action) {
        let now = self.fixture.now;
        let side = |a: bool| if a { A } else { B };
        match *action {
            Action::Dial { from_a } => {
                let (by, to) = (self.process(from_a), side(!from_a));
                let net = &mut self.fixture.net;
                if let Ok(Syn::Travels(_)) = net.dial(now, by, to)
                    && let Ok(Answer::Accepted(end, _)) = net.answer(now, by, to, 2380)
                {
                    self.ends.push(end);
                }
            }
            Action::Accept { at_a } => {
                let by = self.process(at_a);
                let accepted = self.fixture.net.accept(by, 2380, Waker::noop());
                if let Poll::Ready(Ok((end, _))) = accepted {
                    self.ends.push(end);
                }
            }
            Action::Write { end, len } => {
                self.fixture.write(self.end(end), &vec![7; len]);
            }
            Action::Read { end, limit } => {
                self.fixture.net.read(now, self.end(end), limit, Waker::noop());
            }
            Action::Shut { end } => self.fixture.net.shut(now, self.end(end)),
            Action::Close { end } => self.fixture.net.close(now, self.end(end)),
            Action::Inject { id, a_to_b, fault } => {
                let (from, to) = (side(a_to_b), side(!a_to_b));
                self.fixture.net.inject(now, FaultId(id), from, to, FAULTS[fault]);
            }
            Action::Heal { id } => self.fixture.net.heal(now, FaultId(id)),
            Action::Reset { id, how } => {
                self.fixture.net.reset(now, FaultId(id), A, B, RESETS[how]);
            }
            Action::Kill { a } => self.fixture.net.kill(now, side(a)),
            Action::PowerOff { a } => self.fixture.net.power_off(now, side(a)),
            Action::Boot { a } => {
                self.incarnations[usize::from(!a)] = self.fixture.net.boot(now, side(a));
                let by = self.process(a);
                drop(self.fixture.net.listen(now, by, 2380));
            }
            Action::Pass { ms } => self.fixture.now += ms * MS,
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(120))]

    #[test]
    fn invariants_hold_under_random_faults(
        seed: u64,
        actions in prop::collection::vec(action(), 0..120),
    ) {
        let fixture = Fixture::new(seed);
        let ends = vec![fixture.a, fixture.b];
        let mut hosts = Hosts { fixture, ends, incarnations: [1, 1] };
        for action in &actions {
            hosts.apply(action);
            hosts.fixture.net.check_invariants();
        }
    }
}
