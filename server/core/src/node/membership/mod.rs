//! Membership: bootstrap, membership changes, learner promotion, and the rejoin of a member that lost its WAL.

pub mod bootstrap;
mod changes;
pub mod copies;
pub mod initial_members;
pub mod known_peers_file;
mod learner_promotion;
pub mod members_file;
mod reconfig_check;
mod rejoin;

use self::changes::Changes;
use self::copies::CopyMonitor;
use self::learner_promotion::Promoter;
use self::rejoin::Admissions;
pub use self::rejoin::may_rejoin;

/// The event loop's state for membership changes, learner promotions and rejoins.
#[derive(Default)]
pub struct Membership {
    pub(super) rejoins: Admissions,
    pub(super) copies: CopyMonitor,
    pub(super) changes: Changes,
    promoter: Promoter,
}
