//! Logs under a module's public path, such as `mettle_server::consensus`, on which users filter.

const OWN: &str = "mettle_core";
const PUBLIC: &str = "mettle_server";

/// Logs like the macro of `tracing` that has this name: `log!(warn, index, "text")`.
macro_rules! log {
    ($level:ident, $($message:tt)+) => {{
        const PATH: &[u8] = &$crate::log::public::<{ $crate::log::public_len(module_path!()) }>(module_path!());
        const TARGET: &str = match str::from_utf8(PATH) {
            Ok(target) => target,
            Err(_) => unreachable!(),
        };
        tracing::$level!(target: TARGET, $($message)+)
    }};
}
pub(crate) use log;

pub(crate) const fn public_len(module: &str) -> usize {
    module.len() - OWN.len() + PUBLIC.len()
}

/// Replaces the name of the crate in a module's path.
pub(crate) const fn public<const LEN: usize>(module: &str) -> [u8; LEN] {
    let mut path = [0; LEN];
    let (name, rest) = path.split_at_mut(PUBLIC.len());
    name.copy_from_slice(PUBLIC.as_bytes());
    rest.copy_from_slice(module.as_bytes().split_at(OWN.len()).1);
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_logs_under_its_public_path() {
        let path = public::<{ public_len(module_path!()) }>(module_path!());
        assert_eq!(str::from_utf8(&path), Ok("mettle_server::log::tests"));
    }
}
