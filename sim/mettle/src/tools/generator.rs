//! Takes a plan's operations from the generator of a system file. That runs on the real machine, and only to draw a plan.

use std::io::Read as _;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use mettle_scenarios::Plan;
use mettle_scenarios::system::Generator;
use mettle_sweep::child::Group;

use crate::history::quote;
use crate::workload::Workload;

const TIME_LIMIT: Duration = Duration::from_mins(1);
const OUTPUT_MIB: u64 = 64;
/// Maximum length of an operation, which must fit into the pipe of a client.
const LINE_BYTES: usize = 32 << 10;

/// Replaces the operations of a plan.
pub(super) fn fill(
    generator: &Generator,
    workload: &dyn Workload,
    plan: &mut Plan,
) -> Result<(), String> {
    let Some(tape) = &mut plan.tape else { return Ok(()) };
    let wanted = tape.steps.len();
    let output = run(generator, plan.seed, wanted)?;
    let lines: Vec<&str> = output.lines().collect();
    if lines.len() != wanted {
        return Err(format!(
            "printed {} lines, but its last argument asks for {wanted}",
            lines.len()
        ));
    }
    for (step, line) in tape.steps.iter_mut().zip(lines) {
        if line.len() > LINE_BYTES {
            return Err(format!("printed a line of more than {LINE_BYTES} bytes"));
        }
        let parsed = serde_json::from_str(line).and_then(|op| workload.describe(&op).map(|_| op));
        step.request = parsed.map_err(|error| format!("printed `{}`: {error}", quote(line)))?;
    }
    Ok(())
}

fn run(generator: &Generator, seed: u64, count: usize) -> Result<String, String> {
    let mut command = Command::new(&generator.command[0]);
    command.args(&generator.command[1..]).arg(seed.to_string()).arg(count.to_string());
    command.current_dir(&generator.directory).stdin(Stdio::null()).stdout(Stdio::piped());
    let cannot_start = |error| format!("cannot start: {error}");
    let _group = Group::around(&mut command).map_err(cannot_start)?;
    let mut child = command.spawn().map_err(cannot_start)?;
    let stdout = child.stdout.take().expect("it is a pipe");
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut text = String::new();
        sender.send(stdout.take(OUTPUT_MIB << 20).read_to_string(&mut text).map(|_| text))
    });
    let output = match receiver.recv_timeout(TIME_LIMIT) {
        Ok(Ok(text)) if text.len() as u64 == OUTPUT_MIB << 20 => {
            Err(format!("printed more than {OUTPUT_MIB} MiB"))
        }
        Ok(read) => read.map_err(|error| format!("printed no text: {error}")),
        Err(_) => Err(format!("still runs after {TIME_LIMIT:?}")),
    };
    if output.is_err() {
        let _ = child.kill();
    }
    match child.wait().map_err(|error| error.to_string())? {
        status if output.is_ok() && !status.success() => Err(format!("ended with {status}")),
        _ => output,
    }
}
