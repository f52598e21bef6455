//! Records the compiler's version. Cargo exposes the compiler's path only to build scripts.

use std::process::Command;

fn main() -> std::io::Result<()> {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let version = Command::new(rustc).arg("--version").output()?.stdout;
    let version = String::from_utf8_lossy(&version);
    let name_and_number: Vec<&str> = version.split_whitespace().take(2).collect();
    println!("cargo::rustc-env=METTLE_COMPILER={}", name_and_number.join(" "));
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}
