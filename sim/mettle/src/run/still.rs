//! Stops a run at a chosen time, and describes its nodes at that moment.

use std::fmt::Write as _;
use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::task::Poll;

use mettle_checker::display::{printable, time};
use mettle_debugger::{NodeStill, Output, Request};
use mettle_libc::LogLine;
use mettle_world::disk::Image;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::Run;
use crate::job::Observation;
use crate::stacks::{self, Stacks};

/// The nodes of a run that has stopped.
pub(crate) struct Still {
    pub(crate) at_ns: u64,
    nodes: Vec<Node>,
    faults: Vec<String>,
    /// The lines that tell how to open the core file, if one was wanted.
    core: Option<Result<Vec<String>, String>>,
    /// The output of the user's command, if there was one.
    exec: Option<Result<String, String>>,
}

struct Node {
    member: Member,
    still: NodeStill,
    /// Those of a node that runs within the simulator. Their symbols can be read only after the run.
    stacks: Stacks,
    disk: Image,
}

impl Run {
    /// Runs `stages` until they end, or until the time that the job names.
    pub(super) async fn until_stop(
        &self,
        observation: &Observation,
        stages: impl Future<Output = ()>,
    ) {
        let stop_ns = observation.stop_ns.filter(|_| !observation.is_for_gdb());
        let mut stages = pin!(stages);
        let mut stop = pin!(async {
            // A job's end is known only once its traffic has begun.
            let stop_ns = stop_ns.unwrap_or(u64::MAX);
            if self.world.wait(stop_ns, |_| self.state().cut_ns.is_some()).await {
                let cut_ns = self.state().cut_ns.unwrap_or(u64::MAX);
                self.world.wait(stop_ns.min(cut_ns), |_| false).await;
            }
        });
        poll_fn(|context| match stages.as_mut().poll(context) {
            Poll::Pending => stop.as_mut().poll(context).map(drop),
            Poll::Ready(()) => Poll::Ready(()),
        })
        .await;
        if stop_ns.is_some_and(|stop_ns| stop_ns <= self.world.now_ns()) {
            let mut still = self.capture(observation.request.clone());
            still.nodes.retain(|node| observation.node.is_none_or(|wanted| wanted == node.member));
            if let Some((member, script)) = observation.node.zip(observation.exec.clone()) {
                still.exec = Some(self.exec(member, script).await);
            }
            self.state().still = Some(still);
        }
    }

    fn capture(&self, request: Option<Request>) -> Still {
        let at_ns = self.world.now_ns();
        let core = match request {
            Some(Request { target, output: Output::Core(path) }) => {
                Some(self.world.write_core(target, path))
            }
            _ => None,
        };
        let nodes =
            Member::all(self.plan.members).map(|member| self.capture_node(member)).collect();
        let state = self.state();
        let active = state.timeline.faults.iter().filter(|span| span.end_ns.is_none());
        let faults = active.map(|span| {
            format!("{} {} since {}", span.name, span.shown_target(), time(span.start_ns))
        });
        Still { at_ns, nodes, faults: faults.collect(), core, exec: None }
    }

    fn capture_node(&self, member: Member) -> Node {
        let host = Host::Member(member);
        let still = self.world.describe(host);
        let mut stacks = Stacks::default();
        if still.processes.is_empty() {
            stacks.threads = self
                .world
                .stacks(host)
                .into_iter()
                .map(|stack| (host.to_string(), stack))
                .collect();
        }
        Node { member, still, stacks, disk: self.world.disk.snapshot(member) }
    }
}

impl Still {
    /// Writes each node's files, as it would read them, to a directory with its name.
    pub(crate) fn export(&self, directory: &Path) -> std::io::Result<()> {
        self.nodes
            .iter()
            .try_for_each(|node| node.disk.export(&directory.join(node.member.to_string())))
    }

    /// Returns the text for a terminal, or why the core file could not be written.
    pub(crate) fn describe(self, log: &[LogLine]) -> Result<String, String> {
        if let Some(output) = self.exec {
            return output.map(|text| printable(&text).to_string());
        }
        let mut text = format!("at {}\n", time(self.at_ns));
        for fault in &self.faults {
            let _ = writeln!(text, "fault: {}", printable(fault));
        }
        for Node { member, mut still, stacks, .. } in self.nodes {
            still.processes.extend(stacks::all(&stacks.groups()));
            let own = log.iter().filter(|line| line.host == Host::Member(member));
            let output: String = own.map(|line| &*line.text).collect();
            still.output =
                output.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect();
            let _ = write!(text, "\n{still}");
        }
        if let Some(lines) = self.core.transpose()? {
            let _ = write!(text, "\n{}", lines.join("\n"));
        }
        Ok(text)
    }
}
