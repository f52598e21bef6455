//! The former name of the benchmark `cpu_and_memory`.

fn main() -> std::process::ExitCode {
    mettle_testing::run_benchmark(env!("CARGO_PKG_NAME"), "cpu_and_memory")
}
