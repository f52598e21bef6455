//! The network for a simulated Linux kernel, which keeps the ports, listeners and receive buffers itself.

use std::io::ErrorKind;
use std::task::Waker;

use super::connection::{EndId, Payload, keep};
use super::{Answer, NetConfig, Network};
use crate::host::{Host, Process};
use crate::stream::Latency;
use crate::trace::Kind;

/// How long Linux retransmits data, with `tcp_retries2` at 15 (ns).
const DATA_TIMEOUT_NS: u64 = 924_600_000_000;
/// How long Linux retransmits a SYN, with `tcp_syn_retries` at 6 (ns).
const CONNECT_TIMEOUT_NS: u64 = 127_000_000_000;
/// The longest retransmission interval (ns). With Linux's default of 120 s, a fault would outlast its healing.
const BACKOFF_MAX_NS: u64 = 1_000_000_000;

impl Network {
    /// Gives a new network Linux's timeouts and its immediate loopback, where the configuration has the defaults.
    pub fn behave_as_linux(&mut self) {
        let (config, default) = (&mut self.config, NetConfig::default());
        if config.user_timeout_ns == default.user_timeout_ns {
            config.user_timeout_ns = DATA_TIMEOUT_NS;
        }
        if config.dial_timeout_ns == default.dial_timeout_ns {
            config.dial_timeout_ns = CONNECT_TIMEOUT_NS;
        }
        if config.loopback == default.loopback {
            config.loopback = Latency::fixed(0);
        }
        (self.is_linux, self.backoff_max_ns) = (true, BACKOFF_MAX_NS);
    }

    /// Returns the process that runs on `host`.
    pub fn process_on(&self, host: Host) -> Option<Process> {
        let machine = self.machines.get(&host).filter(|machine| machine.running)?;
        Some(Process { host, incarnation: machine.incarnation })
    }

    /// Returns how often `host` was powered off.
    pub fn power_offs(&self, host: Host) -> u64 {
        self.machines.get(&host).map_or(0, |machine| machine.power_offs)
    }

    /// Like [`Network::answer`], but the caller knows whether the port listens, and takes both ends.
    pub fn handshake(
        &mut self,
        now_ns: u64,
        (from, from_port): (Host, u16),
        (to, port): (Host, u16),
        listens: bool,
    ) -> Answer {
        let answer = self.reply_to_syn(now_ns, from, (to, port), listens);
        if let Answer::Accepted(end, _) = answer {
            let line =
                format_args!("connection {} {from}:{from_port}->{to}:{port}", end.connection);
            self.trace.record(now_ns, from.member(), Kind::Net, line);
        }
        answer
    }

    /// Sets how long this end's data may stay unacknowledged (ns). `None` restores the default.
    pub fn set_user_timeout(&mut self, id: EndId, timeout_ns: Option<u64>) {
        let timeout_ns = timeout_ns.unwrap_or(self.config.user_timeout_ns);
        if let Some(end) = self.end(id) {
            end.user_timeout_ns = timeout_ns;
        }
    }

    /// Looks for a reset or a timeout without reading. Returns when to look again (ns), and registers `waker`.
    pub fn poll_failure(
        &mut self,
        now_ns: u64,
        id: EndId,
        waker: &Waker,
    ) -> Result<Option<u64>, ErrorKind> {
        self.expire(now_ns, id);
        let end = self.end(id).ok_or(ErrorKind::ConnectionReset)?;
        let resets = end.arrivals.iter().rev().take_while(|it| it.payload == Payload::Reset);
        let reset_ns = resets.last().map(|first| first.at_ns);
        if reset_ns.is_some_and(|at_ns| at_ns <= now_ns) {
            self.abort(id, ErrorKind::ConnectionReset);
            return Err(ErrorKind::ConnectionReset);
        }
        keep(&mut end.reader, waker);
        end.error.map_or(Ok(reset_ns.into_iter().chain(end.timeout_at_ns()).min()), Err)
    }

    /// Makes this end's next segment arrive at least `gap_ns` after both `from_ns` and the previous one.
    pub fn delay_next(&mut self, from_ns: u64, id: EndId, gap_ns: u64) {
        if let Some(peer) = self.end(id.peer()) {
            peer.last_arrival_ns = peer.last_arrival_ns.max(from_ns) + gap_ns;
        }
    }

    /// Returns the delay of a packet that is not retransmitted (ns), or `None` if it is lost.
    pub fn control_packet(&mut self, now_ns: u64, from: Host, to: Host) -> Option<u64> {
        if !self.is_powered(to) || self.link(from, to).is_held() {
            return None;
        }
        let config = self.config;
        let transit = self.link(from, to).transit(now_ns, &config, None);
        transit.effects.iter().all(|(_, it)| it.segments_lost == 0).then_some(transit.delay_ns)
    }

    /// Sends a keepalive probe, unless data is being retransmitted. Returns false if it gets no reply.
    pub fn keepalive(&mut self, now_ns: u64, id: EndId) -> bool {
        let Some((end, peer)) = self.pair(id) else { return false };
        let (from, to, is_forgotten) = (end.host, peer.host, peer.gone);
        if end.unacked_since_ns.is_some() {
            return true;
        }
        self.note(now_ns, from.member(), "keepalive", id, 0);
        if self.is_blocked(id, from, to) {
            // A probe repeats one byte of the stream.
            for fault in self.blockers(id, from, to) {
                self.credit(fault, |effect| effect.bytes_held += 1);
            }
            return false;
        }
        let delays =
            self.control_packet(now_ns, from, to).zip(self.control_packet(now_ns, to, from));
        if is_forgotten && let Some((there_ns, back_ns)) = delays {
            self.arrive(now_ns + there_ns + back_ns, id, Payload::Reset);
        }
        delays.is_some()
    }

    /// Closes this end with a RST, unless it is already broken.
    pub fn close_with_reset(&mut self, now_ns: u64, id: EndId) {
        if self.is_live(id) {
            self.refuse(now_ns, id);
        } else {
            self.close(now_ns, id);
        }
    }
}
