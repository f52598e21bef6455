//! The former name of the benchmark `wall_time`.

fn main() -> std::process::ExitCode {
    mettle_testing::run_benchmark(env!("CARGO_PKG_NAME"), "wall_time")
}
