//! Runs the user's command on a node of a run that has stopped.

use mettle_libc::ExitStatus;
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::{Run, State};
use crate::role::Main;

/// The simulated time that the command may take (ns), and the output that is kept, in bytes.
const LIMIT_NS: u64 = 60 * SECOND;
const OUTPUT_BYTES: usize = 1 << 20;

impl Run {
    /// Returns what a shell command has printed. The nodes go on meanwhile, but the clients issue no further operation.
    pub(super) async fn exec(&self, member: Member, script: String) -> Result<String, String> {
        let Some(Main::Command(own)) = self.system.role_of(member).map(|role| &role.main) else {
            return Err(format!("{member} runs no command, so it has no shell"));
        };
        self.state().exec_output = Some(String::new());
        let (host, own) = (Host::Member(member), self.command_for(own, member));
        let id = self.world.start_visitor(host, move || own().shell(&script));
        let id = id.ok_or_else(|| format!("{member} is down at that time"))?;
        self.state().visitors.insert(id, None);
        let is_over = |_: &_| self.state().visitors[&id].is_some();
        self.world.wait(self.world.now_ns() + LIMIT_NS, is_over).await;
        let mut state = self.state();
        let output = state.exec_output.take().unwrap_or_default();
        match state.visitors[&id] {
            Some(ExitStatus::Code(0)) => Ok(output),
            Some(ExitStatus::Code(code)) => {
                Err(format!("the command has exited with code {code}:\n{output}"))
            }
            Some(_) => Err(format!("the command was terminated by a signal:\n{output}")),
            None => Err(format!(
                "the command has not ended within {} simulated seconds:\n{output}",
                LIMIT_NS / SECOND
            )),
        }
    }
}

impl State {
    pub(super) fn receive_exec_output(&mut self, line: &str) {
        if let Some(output) = self.exec_output.as_mut().filter(|it| it.len() < OUTPUT_BYTES) {
            output.extend([line.trim_end_matches('\n'), "\n"]);
        }
    }
}
