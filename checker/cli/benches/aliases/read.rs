//! The former name of the benchmark `parsers`.

fn main() -> std::process::ExitCode {
    mettle_testing::run_benchmark(env!("CARGO_PKG_NAME"), "parsers")
}
