//! Generates and sends random membership changes. The initial member stays the only voter; learners are added, updated
//! and removed, but never started.

use std::net::Ipv4Addr;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_server::transport::Channel;
use proptest::prelude::*;
use tonic::Status;

use super::normalize::{Reply, strip_ids};

/// No member has this id.
const UNKNOWN_ID: u64 = 77;

/// A symbolic reference to a member, because ids differ between the two clusters.
#[derive(Clone, Copy, Debug)]
pub(super) enum Target {
    Initial,
    /// The most recently added learner, which may already have been removed.
    Learner,
    Unknown,
}

/// Peer URLs. `None` stands for the initial member's URLs.
type Urls = Option<Vec<String>>;

#[derive(Clone, Debug)]
pub(super) enum Step {
    List { linearizable: bool },
    Add { urls: Urls, is_learner: bool },
    Remove(Target),
    Promote(Target),
    Update(Target, Urls),
    MoveLeader(Target),
}

/// Generates unused URLs. They must differ each time, because a member id is derived from its URLs and the time.
fn unused() -> impl Strategy<Value = Urls> {
    let url = |host: u32| format!("http://{}:1", Ipv4Addr::from(host));
    let loopback = 0x7f01_0000..0x7fff_0000_u32;
    prop::collection::vec(loopback.prop_map(url), 1..3).prop_map(Some)
}

/// Generates URLs that must be rejected for a new member: the initial member's, and malformed ones.
fn refused() -> impl Strategy<Value = Urls> {
    let malformed: Vec<Vec<&str>> = vec![
        vec![],
        vec![""],
        vec!["127.0.0.1:1"],
        vec!["http://x"],
        vec!["http://127.0.0.1:1/a"],
        vec!["ftp://127.0.0.1:1"],
        vec!["http://127.0.0.1:1", "x"],
    ];
    let owned = |urls: Vec<&str>| urls.into_iter().map(str::to_owned).collect::<Vec<_>>();
    prop::option::weighted(0.6, prop::sample::select(malformed).prop_map(owned))
}

pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let target = || {
        prop::sample::select(vec![
            Target::Initial,
            Target::Learner,
            Target::Learner,
            Target::Unknown,
        ])
    };
    let step = prop_oneof![
        1 => any::<bool>().prop_map(|linearizable| Step::List { linearizable }),
        4 => unused().prop_map(|urls| Step::Add { urls, is_learner: true }),
        2 => (refused(), any::<bool>()).prop_map(|(urls, is_learner)| Step::Add { urls, is_learner }),
        2 => target().prop_map(Step::Remove),
        2 => target().prop_map(Step::Promote),
        1 => unused().prop_map(|urls| Step::Update(Target::Learner, urls)),
        1 => target().prop_map(|target| Step::Update(target, None)),
        // Use an unknown member: etcd crashes if an existing member is updated with malformed URLs.
        1 => refused().prop_map(|urls| Step::Update(Target::Unknown, urls)),
        2 => target().prop_map(Step::MoveLeader),
    ];
    prop::collection::vec(step.boxed(), 1..12)
}

/// The clients of one cluster, and the member ids that it has assigned.
struct Session {
    cluster: ClusterClient<Channel>,
    maintenance: MaintenanceClient<Channel>,
    initial: pb::Member,
    /// The id of the most recently added learner, or [`UNKNOWN_ID`] before the first.
    learner: u64,
}

impl Session {
    fn id(&self, target: Target) -> u64 {
        match target {
            Target::Initial => self.initial.id,
            Target::Learner => self.learner,
            Target::Unknown => UNKNOWN_ID,
        }
    }

    fn urls(&self, urls: Urls) -> Vec<String> {
        urls.unwrap_or_else(|| self.initial.peer_urls.clone())
    }

    /// Describes `member`, omitting what differs between clusters: its id and the initial member's ports.
    fn named(&self, member: &pb::Member) -> String {
        if *member == self.initial {
            return format!("initial member {}, learner {}", member.name, member.is_learner);
        }
        assert_eq!(
            member.id, self.learner,
            "{member:?} is neither the initial member nor the learner"
        );
        format!("{:?}", pb::Member { id: 0, ..member.clone() })
    }

    /// Sends the request for `step`, and returns the response's header and member list.
    async fn call(
        &mut self,
        step: Step,
    ) -> Result<(Option<pb::ResponseHeader>, Vec<pb::Member>), Status> {
        Ok(match step {
            Step::List { linearizable } => {
                let request = pb::MemberListRequest { linearizable };
                let found = self.cluster.member_list(request).await?.into_inner();
                (found.header, found.members)
            }
            Step::Add { urls, is_learner } => {
                let request = pb::MemberAddRequest { peer_urls: self.urls(urls), is_learner };
                let added = self.cluster.member_add(request).await?.into_inner();
                let member = added.member.expect("the response includes the new member");
                assert!(added.members.contains(&member), "{member:?} is not listed");
                self.learner = member.id;
                (added.header, added.members)
            }
            Step::Remove(target) => {
                let request = pb::MemberRemoveRequest { id: self.id(target) };
                let removed = self.cluster.member_remove(request).await?.into_inner();
                (removed.header, removed.members)
            }
            Step::Promote(target) => {
                let request = pb::MemberPromoteRequest { id: self.id(target) };
                let promoted = self.cluster.member_promote(request).await?.into_inner();
                (promoted.header, promoted.members)
            }
            Step::Update(target, urls) => {
                let (id, peer_urls) = (self.id(target), self.urls(urls));
                let request = pb::MemberUpdateRequest { id, peer_urls };
                let mut moved = self.cluster.member_update(request).await?.into_inner();
                // etcd's response wrongly lists an updated learner as a voter.
                for member in moved.members.iter_mut().filter(|member| member.id == id) {
                    member.is_learner = false;
                }
                (moved.header, moved.members)
            }
            Step::MoveLeader(target) => {
                let request = pb::MoveLeaderRequest { target_id: self.id(target) };
                (self.maintenance.move_leader(request).await?.into_inner().header, Vec::new())
            }
        })
    }

    async fn reply(&mut self, step: Step) -> Reply {
        let result = Box::pin(self.call(step)).await;
        // etcd drops a membership change that directly follows another. This request puts a log entry between them.
        self.maintenance.alarm(pb::AlarmRequest::default()).await.unwrap();
        let (mut header, members) = match result {
            Ok(result) => result,
            Err(status) => return Reply::from(status),
        };
        if header.is_some() {
            strip_ids(&mut header);
        }
        assert!(members.is_sorted_by_key(|member| member.id), "{members:?}");
        let mut members: Vec<String> = members.iter().map(|member| self.named(member)).collect();
        members.sort();
        Reply::Summary(format!("{header:?} {members:?}"))
    }
}

/// Runs `steps` and returns their responses. Removes the last learner, so that only the initial member remains.
pub(super) async fn send_member_steps(channel: &Channel, steps: Vec<Step>) -> Reply {
    let mut cluster = ClusterClient::new(channel.clone());
    let found = cluster.member_list(pb::MemberListRequest { linearizable: true }).await.unwrap();
    let [initial]: [pb::Member; 1] = found.into_inner().members.try_into().unwrap();
    let maintenance = MaintenanceClient::new(channel.clone());
    let mut request = Session { cluster, maintenance, initial, learner: UNKNOWN_ID };
    let mut replies = Vec::new();
    for step in steps.into_iter().chain([Step::Remove(Target::Learner)]) {
        let moves_learner = matches!(step, Step::Update(Target::Learner, Some(_)));
        replies.push(request.reply(step).await);
        // Remove the updated learner, because etcd would now count it as an unstarted voter.
        if moves_learner {
            replies.push(request.reply(Step::Remove(Target::Learner)).await);
        }
    }
    Reply::Several(replies)
}
