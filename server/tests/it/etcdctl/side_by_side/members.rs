//! Changes of members. The founder stays the only voter: learners come, move and go, and never start.

use std::net::Ipv4Addr;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_server::transport::Channel;
use proptest::prelude::*;
use tonic::Status;

use super::answers::{Answer, anonymous};

/// No member has this id.
const NOBODY: u64 = 77;

/// A member, whose id differs between the servers.
#[derive(Clone, Copy, Debug)]
pub(super) enum Who {
    Founder,
    /// The learner that came last. It may be removed already.
    Learner,
    Nobody,
}

/// Peer URLs. Without a list, the founder's URLs are meant.
type Urls = Option<Vec<String>>;

#[derive(Clone, Debug)]
pub(super) enum Step {
    List { linearizable: bool },
    Add { urls: Urls, is_learner: bool },
    Remove(Who),
    Promote(Who),
    Update(Who, Urls),
    MoveLeader(Who),
}

/// URLs at which nobody listens. They are new each time, since URLs and the second of the clock make a member's id.
fn unused() -> impl Strategy<Value = Urls> {
    let url = |host: u32| format!("http://{}:1", Ipv4Addr::from(host));
    let loopback = 0x7f01_0000..0x7fff_0000_u32;
    prop::collection::vec(loopback.prop_map(url), 1..3).prop_map(Some)
}

/// URLs that no new member may have: the founder's, and malformed ones.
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
    let who = || prop::sample::select(vec![Who::Founder, Who::Learner, Who::Learner, Who::Nobody]);
    let step = prop_oneof![
        1 => any::<bool>().prop_map(|linearizable| Step::List { linearizable }),
        4 => unused().prop_map(|urls| Step::Add { urls, is_learner: true }),
        2 => (refused(), any::<bool>()).prop_map(|(urls, is_learner)| Step::Add { urls, is_learner }),
        2 => who().prop_map(Step::Remove),
        2 => who().prop_map(Step::Promote),
        1 => unused().prop_map(|urls| Step::Update(Who::Learner, urls)),
        1 => who().prop_map(|who| Step::Update(who, None)),
        // etcd crashes where a member that it finds gets malformed URLs.
        1 => refused().prop_map(|urls| Step::Update(Who::Nobody, urls)),
        2 => who().prop_map(Step::MoveLeader),
    ];
    prop::collection::vec(step.boxed(), 1..12)
}

/// One server, and the ids that it has given.
struct Asked {
    cluster: ClusterClient<Channel>,
    maintenance: MaintenanceClient<Channel>,
    founder: pb::Member,
    /// Before a learner has come, no member has this id.
    learner: u64,
}

impl Asked {
    fn id(&self, who: Who) -> u64 {
        match who {
            Who::Founder => self.founder.id,
            Who::Learner => self.learner,
            Who::Nobody => NOBODY,
        }
    }

    fn urls(&self, urls: Urls) -> Vec<String> {
        urls.unwrap_or_else(|| self.founder.peer_urls.clone())
    }

    /// A member in words, without its id and without the founder's ports.
    fn named(&self, member: &pb::Member) -> String {
        if *member == self.founder {
            return format!("founder {}, learner {}", member.name, member.is_learner);
        }
        assert_eq!(member.id, self.learner, "{member:?} is neither founder nor learner");
        format!("{:?}", pb::Member { id: 0, ..member.clone() })
    }

    /// Makes a call; answers its header and its members.
    async fn call(
        &mut self,
        step: Step,
    ) -> Result<(Option<pb::ResponseHeader>, Vec<pb::Member>), Status> {
        Ok(match step {
            Step::List { linearizable } => {
                let asked = pb::MemberListRequest { linearizable };
                let found = self.cluster.member_list(asked).await?.into_inner();
                (found.header, found.members)
            }
            Step::Add { urls, is_learner } => {
                let asked = pb::MemberAddRequest { peer_urls: self.urls(urls), is_learner };
                let added = self.cluster.member_add(asked).await?.into_inner();
                let member = added.member.expect("the answer names the new member");
                assert!(added.members.contains(&member), "{member:?} is not listed");
                self.learner = member.id;
                (added.header, added.members)
            }
            Step::Remove(who) => {
                let asked = pb::MemberRemoveRequest { id: self.id(who) };
                let removed = self.cluster.member_remove(asked).await?.into_inner();
                (removed.header, removed.members)
            }
            Step::Promote(who) => {
                let asked = pb::MemberPromoteRequest { id: self.id(who) };
                let promoted = self.cluster.member_promote(asked).await?.into_inner();
                (promoted.header, promoted.members)
            }
            Step::Update(who, urls) => {
                let (id, peer_urls) = (self.id(who), self.urls(urls));
                let asked = pb::MemberUpdateRequest { id, peer_urls };
                let mut moved = self.cluster.member_update(asked).await?.into_inner();
                // etcd lists a learner that has moved as a voter.
                for member in moved.members.iter_mut().filter(|member| member.id == id) {
                    member.is_learner = false;
                }
                (moved.header, moved.members)
            }
            Step::MoveLeader(who) => {
                let asked = pb::MoveLeaderRequest { target_id: self.id(who) };
                (self.maintenance.move_leader(asked).await?.into_inner().header, Vec::new())
            }
        })
    }

    async fn answer(&mut self, step: Step) -> Answer {
        let answered = Box::pin(self.call(step)).await;
        // etcd drops a change of members that follows the last change too closely. This call passes through its log.
        self.maintenance.alarm(pb::AlarmRequest::default()).await.unwrap();
        let (mut header, members) = match answered {
            Ok(answered) => answered,
            Err(status) => return Answer::from(status),
        };
        if header.is_some() {
            anonymous(&mut header);
        }
        assert!(members.is_sorted_by_key(|member| member.id), "{members:?}");
        let mut members: Vec<String> = members.iter().map(|member| self.named(member)).collect();
        members.sort();
        Answer::Told(format!("{header:?} {members:?}"))
    }
}

/// What a member answers to each step. Afterwards the founder is alone again.
pub(super) async fn ask_of_members(channel: &Channel, steps: Vec<Step>) -> Answer {
    let mut cluster = ClusterClient::new(channel.clone());
    let found = cluster.member_list(pb::MemberListRequest { linearizable: true }).await.unwrap();
    let [founder]: [pb::Member; 1] = found.into_inner().members.try_into().unwrap();
    let maintenance = MaintenanceClient::new(channel.clone());
    let mut asked = Asked { cluster, maintenance, founder, learner: NOBODY };
    let mut answers = Vec::new();
    for step in steps.into_iter().chain([Step::Remove(Who::Learner)]) {
        let moves_learner = matches!(step, Step::Update(Who::Learner, Some(_)));
        answers.push(asked.answer(step).await);
        // From now on etcd would count the learner as a voter that has not started.
        if moves_learner {
            answers.push(asked.answer(Step::Remove(Who::Learner)).await);
        }
    }
    Answer::Several(answers)
}
