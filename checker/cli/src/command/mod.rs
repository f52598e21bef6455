//! The `mettle-check` command line.
//!
//! It parses [`args`], checks each history ([`checked`]), prints each result (as text, or with [`json`]) and optionally
//! writes a summary ([`junit`]). The other modes check a growing file ([`follow`]) or convert a history ([`export`]).

mod args;
mod checked;
mod export;
mod follow;
mod json;
mod junit;
mod progress;

use std::io::{self, IsTerminal as _, Write};
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};
use mettle_check::import;
use mettle_checker::build::Build;
use mettle_checker::display::printable;
use mettle_output::OutputKind;
use mettle_page::text::Layout;

use args::Args;
use checked::{Checked, Exit};
use export::ExportFormat;
use junit::Junit;
use progress::Progress;

/// The width at which the text is wrapped in a terminal, in characters.
const WIDTH: usize = 100;

/// Runs the command line.
pub(crate) fn run() -> ExitCode {
    mettle_build::this_build!().set_current();
    let command = Args::command().bin_name(typed()).version(&*Build::current().long().leak());
    let parse = |values: clap::ArgMatches| {
        let name = values.get_raw("model").into_iter().flatten().next();
        let mut args = Args::from_arg_matches(&values)?;
        args.model_name = name.map(|name| name.to_string_lossy().into_owned());
        Ok(args)
    };
    let args = match command.try_get_matches().and_then(parse) {
        Ok(args) => args,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { Exit::BadInput } else { Exit::Legal }.code();
        }
    };
    if let Some(problem) = args.misfit() {
        print_error(&format!("{problem}; see --help"));
        return Exit::BadInput.code();
    }
    for (path, kind) in [(&args.html, OutputKind::Page), (&args.junit, OutputKind::Junit)] {
        if let Some(Err(refusal)) = path.as_ref().map(|path| mettle_output::check(path, kind)) {
            print_error(&refusal.to_string());
            return Exit::BadInput.code();
        }
    }
    if args.follow {
        return follow::follow(&args).code();
    }
    match args.export() {
        Ok(None) => check_all(&args),
        Ok(Some((form, to))) => export_one(&args, form, to),
        Err(usage) => {
            print_error(&format!("{usage}; see --help"));
            Exit::BadInput
        }
    }
    .code()
}

fn export_one(args: &Args, form: ExportFormat, to: &Path) -> Exit {
    let file = &args.files[0];
    let read = import::open(file, args.format(), args.limits(), &args.settings());
    let history = match read.and_then(|input| export::history(file, input)) {
        Ok(history) => history,
        Err(error) => {
            print_error(&error.to_string());
            return Exit::BadInput;
        }
    };
    match export::export(&history, form, to) {
        Ok(left) => {
            if !left.is_empty() {
                print_error(&format!(
                    "{}: omitted because the format cannot represent them: {left}",
                    to.display()
                ));
            }
            Exit::Legal
        }
        Err(error) => {
            print_error(&error.to_string());
            Exit::BadInput
        }
    }
}

fn check_all(args: &Args) -> Exit {
    let files: Vec<_> =
        args.files.iter().flat_map(|it| import::histories(it, args.format())).collect();
    if args.html.is_some() && files.len() > 1 {
        print_error(&format!(
            "--html accepts only one history, but {} were given; see --help",
            files.len()
        ));
        return Exit::BadInput;
    }
    let mut worst = Exit::Legal;
    let mut junit = Junit::default();
    for (place, path) in files.iter().enumerate() {
        let name = path.display().to_string();
        let progress = Progress::new(&name, place + 1, files.len());
        let judged = Checked::of(path, args, &progress);
        drop(progress);
        print_result(args, &judged, files.len() == 1);
        if let (Some(path), Ok((input, report)), Some(view)) =
            (&args.html, &judged.outcome, judged.view(args))
        {
            let memory_bytes = args.options().memory_bytes;
            match mettle_check::page::of_examination(
                &judged.file,
                &command_line(),
                input,
                report,
                view,
                memory_bytes,
            ) {
                Ok(page) => {
                    worst = worst.max(written(mettle_output::write(path, OutputKind::Page, page)));
                }
                Err(needed) => print_error(&args.no_page(path, needed)),
            }
        }
        junit.add(&judged);
        worst = worst.max(judged.exit());
    }
    if let Some(path) = &args.junit {
        worst = worst.max(written(mettle_output::write(path, OutputKind::Junit, junit.document())));
    }
    worst
}

/// Returns the command as the user typed it. `mettle` starts this program under the name `mettle check`.
fn typed() -> &'static str {
    if std::env::args_os().next().is_some_and(|name| name == "mettle check") {
        "mettle check"
    } else {
        "mettle-check"
    }
}

/// Returns this process's command line, quoted for a shell.
fn command_line() -> String {
    let quoted = |word: String| {
        let is_plain = word.chars().all(|c| c.is_alphanumeric() || "/._-+=:,@%".contains(c));
        if is_plain && !word.is_empty() {
            word
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    };
    let words = std::env::args_os().skip(1).map(|word| quoted(word.to_string_lossy().into_owned()));
    std::iter::once(typed().to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}

/// Prints the result for one history. Ignores a closed pipe, because the exit code also carries the verdict.
fn print_result(args: &Args, judged: &Checked, is_only: bool) {
    if let Err(error) = &judged.outcome {
        print_error(&error.to_string());
    }
    let mut view = judged.view(args);
    if let Some(view) =
        view.as_mut().filter(|it| !it.findings.is_empty() && args.html.is_none() && is_only)
    {
        view.next =
            Some(format!("{} --html history.html", command_line())).filter(|_| judged.file != "-");
    }
    let layout = Layout {
        width: io::stdout().is_terminal().then_some(WIDTH),
        is_styled: true,
        is_verbose: false,
    };
    let text = if args.json {
        Some(printable(&json::line(judged, view.as_ref())).into_owned())
    } else {
        view.map(|it| it.text(layout))
    };
    let _ = text.map(|text| writeln!(anstream::stdout(), "{text}"));
}

/// Reports a failure to write an output file, and returns the resulting exit status.
fn written(done: io::Result<()>) -> Exit {
    match done {
        Ok(()) => Exit::Legal,
        Err(error) => {
            print_error(&error.to_string());
            Exit::BadInput
        }
    }
}

fn print_error(what: &str) {
    let _ = writeln!(io::stderr(), "{}: {}", typed(), printable(what));
}
