//! Adds a member on a free machine, which may have hosted another member before.

use mettle_observe::model::{Flags, Listed};
use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::Operator;
use crate::action::operator::membership::{Change, Goal};
use crate::action::operator::oracle::Directory;

pub(super) async fn run(site: &mut Site, member: Member, as_learner: bool, absent: bool) -> bool {
    site.kill(&[member]);
    site.copies.remove(&member);
    site.discard(&[member], Directory::New);
    site.model().update(member, |it| {
        it.flags = Flags { token: site.token.clone(), ..Flags::initial(member, 0) }
    });
    let change = Change { as_learner, ..Change::of(member) };
    let Some(Change { is_learner, .. }) = site.change(change, Goal::Added).await else {
        site.amnesia.remove(&member);
        return false;
    };
    site.model().update(member, |it| {
        it.listed = Some(Listed { url: it.flags.peer_url.clone(), is_learner });
    });
    site.run.cluster.joins(member);
    if !absent {
        site.start(&[member]);
        // A learner of etcd serves no writes, and stays one until it is promoted.
        if is_learner && !site.run.capabilities().promotes_learners {
            let (run, client) = (site.run.clone(), site.client.beside());
            tokio::spawn(
                async move { Operator { run: &run, client }.keep_promoting(member).await },
            );
        }
    }
    true
}
