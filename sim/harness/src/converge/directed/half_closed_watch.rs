//! A watcher with unusual manners: its client asks for a revision below zero, says what means nothing, and closes its
//! half of the stream. The member refuses the first wish, ignores the nonsense, and goes on telling.
//!
//! A plain stream on the same connection shows that the member could tell.

use std::time::Duration;

use futures_util::future::join3;
use mettle_checker::history::{Blob, Response, WatchCreateRequest};
use mettle_scenarios::checks;

use crate::client::{Act, Client, Listen, TimedAct, WatchOver};
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::Stream;

/// The key that is watched.
const KEY: &str = "converge.manners";

/// One stream may have bad luck. A member is wrong when it is wrong so often in a row.
const TRIES: u32 = 3;

/// The client has said everything by then, and the key is written.
const SAID: Duration = Duration::from_millis(50);

/// So long the streams are open. The plain one has to be told within half of the time.
const LISTEN_NS: u64 = 400 * MILLISECOND_NS;

pub(super) struct HalfClosedWatch;

impl Script for HalfClosedWatch {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        if members.is_empty() {
            return Ok(());
        }
        let member = members[stream.below(members.len() as u64) as usize];
        for number in 1..=TRIES {
            let Some(wrong) = complaint(run, client, member, number).await else { return Ok(()) };
            if number == TRIES {
                run.broken(checks::WATCH_HALF_CLOSE, format!("{member} {wrong}"));
            }
        }
        Ok(())
    }
}

/// What the member does wrong in one try.
async fn complaint(
    run: &RunContext,
    client: &Client,
    member: Member,
    number: u32,
) -> Option<&'static str> {
    let deadline_ns = run.plan.traffic.deadline_ns;
    let write = async |name: &str| {
        let put = put(KEY, format!("manners.{number}.{name}"));
        client.beside().call(member, put, deadline_ns).await
    };
    let before = write("before").await.response().and_then(Response::header)?.revision;
    let until_ns = client.now_ns() + LISTEN_NS;
    let from = |start_revision| WatchCreateRequest {
        key: Blob::from(KEY),
        start_revision,
        ..Default::default()
    };
    let plain = Listen {
        member,
        requests: vec![from(before + 1)],
        acts: Vec::new(),
        until_ns,
        cancel: false,
        needs_leader: false,
        deadline_ns,
    };
    let acts = [Act::Nonsense, Act::Close].map(|act| TimedAct { at_ns: 0, act }).into();
    let unusual = Listen { requests: vec![from(before + 1), from(-1)], acts, ..plain.clone() };
    let (mut one, mut other, mut could_tell) = (client.beside(), client.beside(), false);
    let plain = one.listen(plain, |heard| {
        let is_early = client.now_ns() + LISTEN_NS / 2 <= until_ns;
        could_tell |= is_early && heard.iter().any(|heard| heard.events > 0);
    });
    let written = async {
        run.sleep(SAID).await;
        write("after").await
    };
    let (plain, unusual, _) = Box::pin(join3(plain, other.listen(unusual, |_| {}), written)).await;
    let ([plain], [told, refused]) = (&plain[..], &unusual[..]) else { return None };
    if !could_tell || plain.over != WatchOver::Left {
        return None;
    }
    run.looked(checks::WATCH_HALF_CLOSE);
    if told.over != WatchOver::Left {
        Some("ended a watch whose client said nonsense and closed its half of the stream")
    } else if told.events == 0 {
        Some("told nothing to a client that said nonsense and closed its half of the stream")
    } else {
        (refused.over != WatchOver::Canceled(0)).then_some("did not refuse a revision below zero")
    }
}
