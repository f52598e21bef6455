//! The declaration of a run-time check, and the list of all that a program links.

/// Declares checks beside their code: for each a description, a constant, an id, an [`Anomaly`] and a long name.
///
/// ```text
/// declare_checks! {
///     /// At most one member leads a term.
///     ONE_LEADER: "raft.one_leader", SplitBrain, "one leader per term";
/// }
/// ```
#[macro_export]
macro_rules! declare_checks {
    ($(#[doc = $meaning:literal] $vis:vis $name:ident: $id:literal, $anomaly:ident, $rule:literal;)*) => {$(
        #[doc = $meaning]
        $vis const $name: &str = $rule;

        $crate::kinds::submit!($crate::checks::Check {
            id: $id,
            meaning: $meaning.trim_ascii(),
            anomaly: $crate::checks::Anomaly::$anomaly,
            rule: $name,
        });
    )*};
}

/// A check that runs during a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Check {
    /// The short name, such as `raft.vote_durable`.
    pub id: &'static str,
    /// The property that the check verifies.
    pub meaning: &'static str,
    /// The kind of violation that the check reports.
    pub anomaly: Anomaly,
    /// The string by which the harness refers to the check. [`long_name`](super::long_name) turns it into the long name.
    pub rule: &'static str,
}

inventory::collect!(Check);

/// Returns the checks that the program declares, sorted by id because the order of linking varies.
pub(super) fn linked() -> Vec<Check> {
    let mut all: Vec<_> = inventory::iter::<Check>().copied().collect();
    all.sort_by_key(|it| it.id);
    all
}

/// The kind of a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// Two leaders or two clusters.
    SplitBrain,
    /// Two votes in one term.
    DoubleVote,
    /// Logs differ at a committed index.
    LogDivergence,
    /// States differ after the same entry.
    StateDivergence,
    /// A read may miss an acknowledged write.
    StaleRead,
    /// Any other violation of the Raft protocol.
    Protocol,
    /// A committed entry is gone.
    LostWrite,
    /// A member acted on data that was not durable.
    Durability,
    /// A lease has the wrong lifetime or keys.
    Lease,
    /// A response differs from what etcd's API specifies.
    Response,
    /// Memory or disk space is not freed.
    Leak,
    /// The cluster is slow or makes no progress.
    Unavailability,
}

impl Anomaly {
    /// Returns the label that starts a finding's message, such as `split brain`.
    pub const fn name(self) -> &'static str {
        match self {
            Anomaly::SplitBrain => "split brain",
            Anomaly::DoubleVote => "double vote",
            Anomaly::LogDivergence => "log divergence",
            Anomaly::StateDivergence => "state divergence",
            Anomaly::StaleRead => "stale read",
            Anomaly::Protocol => "protocol violation",
            Anomaly::LostWrite => "lost write",
            Anomaly::Durability => "durability violation",
            Anomaly::Lease => "lease violation",
            Anomaly::Response => "wrong response",
            Anomaly::Leak => "resource leak",
            Anomaly::Unavailability => "unavailability",
        }
    }
}
