//! Takes the place of `processes` where executables cannot be traced. After [`check_support`], nothing else is called.
#![allow(dead_code, clippy::unused_async, reason = "it mirrors the interface of `processes`")]

use std::io;

use mettle_observe::model::Flags;
use mettle_platform::BoxFuture;
use mettle_world::member::Member;

use crate::target::{Boot, Ended};

pub(crate) fn check_support() -> io::Result<bool> {
    Err(io::Error::other("executables run only in the simulated build, on x86-64 Linux with glibc"))
}

pub(crate) fn mount<P, E>(_: &P, _: &mut E) {}

pub(crate) fn start<C, E, O, P>(_: &C, _: &E, _: &O, _: &P) {}

pub(crate) async fn failure() -> String {
    std::future::pending().await
}

pub(crate) fn finish() {}

pub(crate) fn start_proxy<P>(_: &P, _: Option<String>) {}

pub(super) async fn run(_: Boot, _: BoxFuture<'static, ()>) -> Result<(), Ended> {
    check_support().map(drop).map_err(Ended::own)
}

pub(crate) async fn restore<E>(_: E, _: Member, _: Flags, _: Vec<u8>, _: u64) -> bool {
    false
}

pub(crate) fn has_probe(_: &str) -> bool {
    false
}

pub(crate) fn release(_: Member, _: bool) -> Option<mettle_excuses::Release> {
    None
}

pub(crate) fn swap(_: Member) {}

pub(crate) fn freeze_thread(_: Member, _: impl FnOnce()) -> Option<Box<dyn Send>> {
    None
}

pub(crate) fn catch_up_unevenly(_: Member, _: u64) {}

pub(crate) struct Holding;

impl Holding {
    pub(crate) fn has_held(_: &Holding) -> bool {
        false
    }
}

pub(crate) fn hold_threads(_: &[Member]) -> Option<Holding> {
    None
}

#[allow(clippy::unnecessary_wraps, reason = "it mirrors the interface of `processes`")]
pub(crate) fn describe<R>(_: &[Member], _: Option<&R>) -> Result<String, String> {
    Ok(String::new())
}
