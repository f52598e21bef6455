//! The phases that follow the traffic. To add one, write a module with a [`Phase`], and list it in [`ALL`].
//!
//! The run goes through the [`Stage`]s in order, and each stage runs its phases in the order of the list.

mod attempt;
mod converge;
mod directed;
#[cfg(madsim)]
mod drill;
#[cfg(madsim)]
mod early_end;
#[cfg(madsim)]
mod epilogue;
#[cfg(madsim)]
mod maintenance;
#[cfg(madsim)]
mod raft_core;
#[cfg(madsim)]
mod retention;

#[cfg(madsim)]
use madsim::runtime::NodeHandle;
use mettle_platform::BoxFuture;
use mettle_scenarios::directed::DirectedTest;
use mettle_world::member::Member;

use crate::client::Client;
use crate::context::RunContext;
use crate::outcome::Convergence;
use crate::outcome::Miss;
use attempt::Attempt;
#[cfg(madsim)]
pub use directed::Isolation;
pub use directed::MinimalQuorum;

const ALL: &[Phase] = &[
    #[cfg(madsim)]
    early_end::PHASE,
    #[cfg(madsim)]
    maintenance::PHASE,
    directed::BEFORE_RECOVERY,
    converge::RECOVERY,
    directed::AFTER_RECOVERY,
    converge::AGREEMENT,
    #[cfg(madsim)]
    retention::PHASE,
    #[cfg(madsim)]
    epilogue::PHASE,
    #[cfg(madsim)]
    drill::PHASE,
    #[cfg(madsim)]
    raft_core::PHASE,
];

/// The states of a run in which a phase can begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(madsim), allow(dead_code, reason = "real processes only converge"))]
pub(crate) enum Stage {
    /// The traffic and the faults have ended.
    Healed,
    /// The cluster must recover. These phases share a client and a deadline, and run as a task on the clients' node.
    Converging,
    /// The cluster has converged, and the history is still recorded.
    Converged,
    /// The cluster has converged, and the history has ended.
    Unrecorded,
    /// All members have stopped, whatever the result.
    Stopped,
}

struct Phase {
    stage: Stage,
    run: for<'a> fn(&'a mut Progress<'_>) -> BoxFuture<'a, Step>,
}

/// `Some` ends the stage with the run's result. An error ends it too, and describes the step that missed its deadline.
type Step = Result<Option<Convergence>, Miss>;

/// What the phases of one stage share.
struct Progress<'r> {
    attempt: Attempt<'r>,
    began_ns: u64,
    client: Option<Client>,
    /// The node of the workloads. Only the stages that run outside it have one.
    #[cfg(madsim)]
    clients: Option<&'r NodeHandle>,
    /// The directed tests that have yet to run.
    tests: Vec<DirectedTest>,
}

impl<'r> Progress<'r> {
    fn new(run: &'r RunContext) -> Progress<'r> {
        let began_ns = run.now_ns();
        Progress {
            attempt: Attempt { run, deadline_ns: began_ns + run.spec.converge_ns, puts: 0 },
            began_ns,
            client: None,
            #[cfg(madsim)]
            clients: None,
            tests: Vec::new(),
        }
    }

    /// Returns the deadline and the client of [`Stage::Converging`].
    fn converging(&mut self) -> (&mut Attempt<'r>, &mut Client) {
        (&mut self.attempt, self.client.as_mut().expect("the stage has a client"))
    }

    #[cfg(madsim)]
    fn clients(&self) -> &'r NodeHandle {
        self.clients.expect("the stage runs outside the clients' node")
    }

    async fn through(mut self, stage: Stage) -> Option<Convergence> {
        for phase in ALL.iter().filter(|it| it.stage == stage) {
            match (phase.run)(&mut self).await {
                Ok(None) => {}
                Ok(result) => return result,
                Err(miss) => return Some(Convergence::Missed(miss)),
            }
        }
        None
    }
}

/// Runs the phases of a stage other than [`Stage::Converging`]. Returns the run's result if one of them decides it.
#[cfg(madsim)]
pub(crate) async fn run(
    stage: Stage,
    run: &RunContext,
    clients: &NodeHandle,
) -> Option<Convergence> {
    Progress { clients: Some(clients), ..Progress::new(run) }.through(stage).await
}

/// Runs the phases of [`Stage::Converging`] until all steps succeed or one of them times out.
pub async fn converge(run: &RunContext, client: Client) -> Convergence {
    let progress = Progress { client: Some(client), ..Progress::new(run) };
    match progress.through(Stage::Converging).await.expect("the last phase has a result") {
        Convergence::Missed(Miss { reason, .. }) if run.excuses_outage("converge") => {
            Convergence::NotOwed { reason: format!("no intact quorum was left: {reason}") }
        }
        Convergence::Missed(Miss { members, reason }) => {
            let (exits, gone) = (run.cluster.exits(), run.cluster.gone());
            let given_up = exits.iter().filter(|exit| exit.last).map(|exit| {
                // The end of the faults restarts a member that had only reached its limit of restarts.
                let is_gone = gone.iter().any(|it| u32::from(*it) == exit.member);
                let state = if is_gone { "is permanently down" } else { "had kept exiting" };
                format!("; m{} {state}: {}", exit.member, exit.reason)
            });
            let stopped = exits.iter().filter(|exit| exit.last).map(|exit| Member::of(exit.member));
            Convergence::Missed(Miss::on(
                members.into_iter().chain(stopped),
                reason + &given_up.collect::<String>(),
            ))
        }
        other => other,
    }
}
