//! Nodes that are commands: their inputs, their exits, and mistakes in them.

use mettle::{Command, Node, Role, Sim};

use crate::support::{PANIC, PTRACE, assert_has, brief, error, failure, sleep_ms};

fn alone(command: fn(Node) -> Command) -> Sim {
    brief(Sim::commands(1, command).without_model(), 1, &[])
}

#[test(needs(PTRACE))]
fn a_command_gets_its_inputs_and_its_exit_is_explained() {
    let sim = alone(|node| {
        let script = "read line < /etc/greeting; echo $line $NAME; exit 3";
        let shell = Command::new("sh").args(["-c", script]);
        shell.env("NAME", node).file("/etc/greeting", "hello\n")
    });
    let failed = failure(sim, &["exited with code 3; its last output: hello m1"]);
    let read = |name| std::fs::read_to_string(failed.report.join(name)).unwrap();
    assert_has(&read("log.txt"), &["hello m1"]);
    assert_has(&read("executables.json"), &["sh\": \"", "libc.so.6", "ld-linux"]);
    // A shell generates no code.
    assert!(!read("index.html").contains("cannot hide its CPU"));
}

#[test(needs(PTRACE))]
fn a_panic_is_no_exit() {
    let sim = alone(|_| {
        Command::new("sh").args(["-c", "echo 'panic: boom'; echo 'goroutine 1 [running]:'; exit 2"])
    });
    failure(sim.allow_exits(), &[PANIC, "m1 panicked: panic: boom"]);
}

#[test(needs(PTRACE))]
fn an_exception_that_ends_only_its_thread_is_a_panic() {
    let sim = alone(|_| {
        let output = "Exception in thread \"worker\" java.lang.AssertionError\n";
        Command::new("tail").args(["-f", "/etc/out"]).file("/etc/out", output)
    });
    failure(sim, &[PANIC, "m1 panicked: Exception in thread \"worker\""]);
}

#[test(needs(PTRACE))]
fn a_missing_program_is_named() {
    error(alone(|_| Command::new("no-such-program")), &["\"no-such-program\": it is not in PATH"]);
}

#[test(needs(PTRACE))]
fn a_mistake_in_the_function_is_an_error() {
    error(alone(|node| Command::new("sh").args(node.with_role("db"))), &["unknown role `db`"]);
}

#[test(needs(PTRACE))]
#[allow(unsafe_code, reason = "the node must crash")]
fn a_shared_node_can_crash_beside_a_command() {
    let crashing = Role::blocking("rust", 1, |_| {
        sleep_ms(100);
        // SAFETY: the page is not mapped, so the thread ends here.
        Err(unsafe { std::ptr::without_provenance::<u8>(8).read_volatile() }.to_string().into())
    });
    let sleeping = Role::command("sleep", 1, |_| Command::new("sleep").arg(1000));
    let sim = Sim::roles([sleeping, crashing]).without_model().single_process();
    failure(brief(sim, 2, &[]), &["rust panicked: SIGSEGV", "rust is m2"]);
}
