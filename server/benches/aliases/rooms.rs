//! The former name of the benchmark `store_and_raft`.

fn main() -> std::process::ExitCode {
    mettle_testing::run_benchmark(env!("CARGO_PKG_NAME"), "store_and_raft")
}
