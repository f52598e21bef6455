//! A change to the policy ends exactly those watchers and observers whose user may no longer read their keys, or
//! has a new password.
//!
//! The streams are idle, so only the change itself can wake them.

use std::collections::BTreeMap;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::v3electionpb::{LeaderRequest, LeaderResponse};
use mettle_checker::model::Span;
use mettle_scenarios::checks;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

use super::Tenant;
use super::policy::{point, span};
use crate::client::accounts::is_denial;
use crate::client::{Client, Observe};
use crate::generator::access::tenant::{Edit, Mode, keys};
use crate::workload::access::actor::Actor;

pub(super) struct Streams {
    /// Calls the member that serves the streams.
    actor: Actor,
    requests: UnboundedSender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
    watchers: BTreeMap<i64, Span>,
    /// A key of the observed queue, and the stream.
    observer: Option<(String, Streaming<LeaderResponse>)>,
}

impl Streams {
    /// Returns the next response that creates or cancels a watcher.
    async fn next(&mut self) -> Result<pb::WatchResponse, Status> {
        loop {
            let next =
                self.actor.client.first(&mut self.responses, self.actor.patience_ns()).await?;
            if next.created || next.canceled {
                return Ok(next);
            }
        }
    }
}

impl Tenant {
    /// Watches a random range and two permitted ones on one stream, and observes an election.
    pub(super) async fn open_streams(&mut self) -> Result<Streams, Status> {
        // In this order, so that the member knows the token.
        self.ensure_token().await?;
        self.catch_up().await?;
        let mut actor = self.actor.beside();
        actor.client = actor.client.direct();
        let drawn =
            keys(&mut actor.run.environment.streams.open("tenant watch", actor.serial() as u64, 0));
        let permitted = self.policy.widest(actor.user, Mode::Read);
        let random = Some(span(&self.policy.prefix, drawn)).filter(|it| it.contains(&it.key));
        let ranges: Vec<_> =
            [permitted.first(), random.as_ref(), permitted.last()].into_iter().flatten().collect();
        let (requests, queued) = unbounded_channel();
        for range in &ranges {
            let (key, range_end) = (range.key.to_vec().into(), range.range_end.to_vec().into());
            // Both filters, because an unbounded range has the keys of other workloads.
            let create = pb::WatchCreateRequest {
                key,
                range_end,
                filters: vec![0, 1],
                ..Default::default()
            };
            requests
                .send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })
                .ok();
        }
        let responses = actor
            .call_over(Client::channel, UnboundedReceiverStream::new(queued))
            .await?
            .into_inner();
        let mut streams =
            Streams { actor, requests, responses, watchers: BTreeMap::new(), observer: None };
        for range in ranges {
            let next = streams.next().await?;
            let result =
                if next.canceled { Err(Status::aborted(next.cancel_reason)) } else { Ok(()) };
            streams.watchers.extend(result.is_ok().then(|| (next.watch_id, range.clone())));
            self.decided(&format!("watch {range}"), self.allows(Mode::Read, range), result)?;
        }
        let name = point(&self.policy.prefix, drawn.0);
        let (key, what) = (format!("{name}/"), format!("observe {name:?}"));
        let is_allowed = self.allows_key(Mode::Read, &key);
        let observe = Observe(LeaderRequest { name: name.into() });
        let opened = streams.actor.call_over(Client::channel, observe).await;
        let opened = opened.map(|it| streams.observer = Some((key, it.into_inner())));
        self.decided(&what, is_allowed, opened).map(|()| streams)
    }

    /// Checks the streams after `edit`.
    pub(super) async fn close_streams(
        &self,
        mut streams: Streams,
        edit: Edit,
    ) -> Result<(), Status> {
        let actor = streams.actor.beside();
        actor.catch_up().await.ok_or_else(|| Status::unavailable("no quorum"))?;
        let must_end = |range: &Span| edit == Edit::DeleteUser || !self.allows(Mode::Read, range);
        let verify = |holds, what: &str, range: &Span| {
            let (stream, roles) =
                (actor.describe(&format!("that of {range}")), self.policy.describe(actor.user));
            self.verify(
                checks::AUTH_STREAMS,
                holds,
                format!("{what}: {stream}, after {}. {roles}", self.policy.describe_edit(edit)),
            );
        };
        let is_overdue = |it: &Status| {
            it.message() == "no message arrived" && actor.is_calm_since(self.began_ns)
        };
        // The other edits of the password may store the hash that the user has already.
        let (has_new_password, may_end) =
            (matches!(edit, Edit::SetPassword(_)), edit.sets_password());
        let must_end = |range: &Span| has_new_password || must_end(range);
        let mut has_cancelled = false;
        while !streams.watchers.is_empty() {
            let due = streams.watchers.values().find(|it| must_end(it)).cloned();
            if due.is_none() && !std::mem::replace(&mut has_cancelled, true) {
                for &watch_id in streams.watchers.keys() {
                    let cancel = RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
                    streams.requests.send(pb::WatchRequest { request_union: Some(cancel) }).ok();
                }
            }
            let next = streams.next().await.inspect_err(|status| {
                if let Some(it) = &due {
                    verify(!is_overdue(status), "a watcher outlived its access", it);
                }
            })?;
            if let Some(range) = streams.watchers.remove(&next.watch_id) {
                let is_right = may_end || is_denial(&next.cancel_reason) == must_end(&range);
                verify(
                    is_right,
                    &format!("a watcher wrongly ended with {:?}", next.cancel_reason),
                    &range,
                );
            }
        }
        let Some((key, mut responses)) = streams.observer else { return Ok(()) };
        let range = Span::one(&key.into());
        let limit_ns = if must_end(&range) { actor.patience_ns() } else { 1 };
        match actor.client.first(&mut responses, limit_ns).await {
            Err(status) if must_end(&range) => {
                verify(!is_overdue(&status), "an observer outlived its access", &range);
            }
            Err(status) => verify(
                may_end || !is_denial(status.message()),
                "an entitled observer was ended",
                &range,
            ),
            Ok(_) => verify(false, "an observer of an empty queue received a leader", &range),
        }
        Ok(())
    }
}
