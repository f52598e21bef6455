//! Tells the build script of `mettle-sim` where the shipped scenarios are.
//!
//! That crate embeds the scenarios, rather than this one, because only its commands need them.

fn main() {
    let root = std::env::var("CARGO_MANIFEST_DIR").expect("cargo sets it");
    println!("cargo::metadata=root={root}");
    println!("cargo::rerun-if-changed=build.rs");
}
