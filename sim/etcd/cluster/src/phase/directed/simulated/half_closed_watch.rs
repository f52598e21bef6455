//! Directed test: a client sends invalid watch requests and closes its half of the stream. Events must continue.
//!
//! The member must reject a negative start revision, ignore an empty request, and keep the valid watch running. A
//! control stream on the same connection shows that the member was able to deliver events.

use super::prelude::*;
use crate::client::{Act, TimedAct};

/// The key that is watched.
const KEY: &str = "converge.manners";

/// This many consecutive failures are a violation. A single stream may fail by chance.
const TRIES: u32 = 3;

/// Delay before the key is written, by which time the client has sent all its requests.
const WRITE_DELAY: Duration = Duration::from_millis(50);

/// How long the streams stay open. The control stream must receive the event within half of this time.
const LISTEN_NS: u64 = 400 * MILLISECOND;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let member = test.pick(&test.members())?;
    for number in 1..=TRIES {
        let Some(wrong) = find_violation(test.run, client, member, number).await? else {
            return Ok(());
        };
        if number == TRIES {
            test.run.violate(checks::WATCH_HALF_CLOSE, [member], format!("{member} {wrong}"));
        }
    }
    Ok(())
}

/// Runs one attempt, and returns what the member did wrong, if anything.
async fn find_violation(
    run: &RunContext,
    client: &Client,
    member: Member,
    number: u32,
) -> Outcome<Option<&'static str>> {
    let deadline_ns = run.spec.traffic.deadline_ns;
    let write = async |name: &str| {
        let put = put(KEY, format!("manners.{number}.{name}"));
        client.beside().call(member, put, deadline_ns).await
    };
    let called = write("before").await;
    let before = called.response().and_then(Response::header).ok_or(NO_RESPONSE)?.revision;
    let listen_ns = LISTEN_NS + 4 * run.region_trip_ns();
    let until_ns = client.now_ns() + listen_ns;
    let watch = WatchCreateRequest { key: Blob::from(KEY), ..Default::default() };
    let from = |start_revision| WatchCreateRequest { start_revision, ..watch.clone() };
    let plain = WatchSession::of(member, from(before + 1), until_ns, deadline_ns);
    let acts = [Act::Nonsense, Act::Close].map(|act| TimedAct { at_ns: 0, act }).into();
    let unusual =
        WatchSession { requests: vec![from(before + 1), from(-1)], acts, ..plain.clone() };
    let (mut one, mut other, mut control_delivered) = (client.beside(), client.beside(), false);
    let plain = one.listen(plain, |heard| {
        let is_early = client.now_ns() + listen_ns / 2 <= until_ns;
        control_delivered |= is_early && heard.iter().any(|heard| heard.events > 0);
    });
    let written = async {
        run.sleep(WRITE_DELAY).await;
        write("after").await
    };
    let (plain, unusual, _) = Box::pin(join3(plain, other.listen(unusual, |_| {}), written)).await;
    let ([plain], [valid, refused]) = (&plain[..], &unusual[..]) else { return Err(NO_RESPONSE) };
    let is_timely = control_delivered && plain.over == WatchOver::Left;
    require(is_timely, "a timely event on a normal watch")?;
    run.count_case(checks::WATCH_HALF_CLOSE);
    Ok(if valid.over != WatchOver::Left {
        Some("ended a watch after its client sent an empty request and half-closed the stream")
    } else if valid.events == 0 {
        Some(
            "sent no watch event after the client sent an empty request and half-closed the stream",
        )
    } else {
        (refused.over != WatchOver::Canceled(0))
            .then_some("did not reject a watch with a negative start revision")
    })
}
