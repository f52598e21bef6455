//! Selects the Raft messages for the HTML report: vote messages, and messages close to the times of interest.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::timeline::Message;

/// The maximum number of messages included for being close to a time of interest.
const NEAR: usize = 1_500;
/// The maximum number of additional vote requests and responses.
const VOTES: usize = 500;

/// A selection of a run's Raft messages, in a compact encoding because there are thousands.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Messages<'a> {
    /// Per message: send time (ns), latency (ns, or -1 if undelivered), sender, receiver, and index into `words`.
    sent: Vec<(u64, i64, u32, u32, usize)>,
    words: Vec<&'a str>,
    /// The time intervals in which every message is included.
    whole: Vec<(u64, u64)>,
}

/// Selects the `NEAR` messages closest to any time in `moments`, plus up to `VOTES` vote messages.
pub(super) fn near<'a>(all: &'a [Message], moments: &[u64], end_ns: u64) -> Messages<'a> {
    let distance = |message: &Message| {
        moments.iter().map(|at| at.abs_diff(message.at_ns)).min().unwrap_or(message.at_ns)
    };
    let mut distances: Vec<u64> = all.iter().map(distance).collect();
    distances.sort_unstable();
    // The cutoff is exclusive: all messages at this distance are dropped, so that ties cannot exceed the limit.
    let reach = distances.get(NEAR).copied();
    let mut votes = VOTES;
    let mut page = Messages { whole: whole(moments, reach, end_ns), ..Messages::default() };
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    for message in all {
        let is_near = reach.is_none_or(|reach| distance(message) < reach);
        if !is_near && (votes == 0 || !message.words.contains("Vote")) {
            continue;
        }
        votes -= usize::from(!is_near);
        let words = &mut page.words;
        let place = *places.entry(&message.words).or_insert_with(|| {
            words.push(&message.words);
            words.len() - 1
        });
        let took = message.arrived_ns.map_or(-1, |at| (at - message.at_ns) as i64);
        page.sent.push((message.at_ns, took, message.from, message.to, place));
    }
    page
}

/// Returns the merged, sorted intervals within `reach` of any time in `moments`.
fn whole(moments: &[u64], reach: Option<u64>, end_ns: u64) -> Vec<(u64, u64)> {
    let Some(reach) = reach else { return vec![(0, end_ns)] };
    let mut moments = moments.to_vec();
    moments.sort_unstable();
    let mut whole: Vec<(u64, u64)> = Vec::new();
    for at_ns in moments {
        let (from, to) = (at_ns.saturating_sub(reach), at_ns.saturating_add(reach).min(end_ns));
        match whole.last_mut() {
            Some(last) if from <= last.1 => last.1 = to,
            _ => whole.push((from, to)),
        }
    }
    whole
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(at_ns: u64, words: &str) -> Message {
        Message { at_ns, arrived_ns: Some(at_ns + 7), from: 1, to: 2, words: words.to_owned() }
    }

    #[test]
    fn a_short_run_has_all_its_messages() {
        let lost = Message { arrived_ns: None, ..sent(9, "t1 Vote") };
        let all = [sent(4, "t1 Vote"), lost];
        let page = near(&all, &[], 20);
        assert_eq!(page.sent, [(4, 7, 1, 2, 0), (9, -1, 1, 2, 0)]);
        assert_eq!((page.words, page.whole), (vec!["t1 Vote"], vec![(0, 20)]));
    }

    #[test]
    fn a_long_run_keeps_votes_and_nearby_messages() {
        let mut all: Vec<Message> = (0..10_000).map(|at| sent(at, "t1 Heartbeat")).collect();
        all[3].words = "t1 PreVote".to_owned();
        let page = near(&all, &[5_000, 5_100], 10_000);
        let [(from, to)] = page.whole[..] else { panic!("{:?}", page.whole) };
        let times: Vec<u64> = page.sent.iter().map(|one| one.0).collect();
        assert_eq!((times[0], times[1]), (3, from + 1));
        assert_eq!(times.last(), Some(&(to - 1)));
        assert!(times.len() <= NEAR + 1 && times.len() > NEAR - 5, "{}", times.len());
    }
}
