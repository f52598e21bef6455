//! Passes the plan's settings in the variables that a release knows, and names those that did not take effect.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs start executables"))]

use mettle_excuses::Release;
use mettle_observe::spec::RunSpec;

use super::Programs;

const PROMOTE_LEARNERS: &str = "promote-learners";
const EXPERIMENTAL: &str = "experimental-";

/// The release that dropped that prefix. The next one no longer knows it.
const GRADUATED: Release = Release(3, 6, 0);

/// A flag, the scenario's key for it if there is one, and its value.
type Setting = (&'static str, Option<&'static str>, String);

fn all(spec: &RunSpec) -> [Setting; 11] {
    let (cluster, limits) = (&spec.cluster, &spec.limits);
    // For etcd, 0 selects the default.
    let catch_up = cluster.catch_up_entries.max(1).to_string();
    let step = limits.compaction_step.to_string();
    [
        ("data-dir", None, "/data".to_owned()),
        ("logger", None, "zap".to_owned()),
        ("heartbeat-interval", Some("heartbeat"), cluster.heartbeat_ms.to_string()),
        ("election-timeout", Some("election"), cluster.election_ms.to_string()),
        ("snapshot-count", Some("snapshot_count"), cluster.snapshot_count.to_string()),
        ("experimental-snapshot-catchup-entries", Some("catch_up_entries"), catch_up),
        ("experimental-compaction-batch-limit", Some("compaction_step"), step),
        ("experimental-watch-progress-notify-interval", None, "1s".to_owned()),
        ("auth-token-ttl", Some("token_ttl_s"), limits.token_ttl_s.to_string()),
        // The lowest cost, because hashing takes real time.
        ("bcrypt-cost", None, "4".to_owned()),
        ("grpc-keepalive-min-time", None, "1ms".to_owned()),
    ]
}

pub(super) fn variable(flag: &str) -> String {
    format!("ETCD_{}", flag.to_uppercase().replace('-', "_"))
}

/// Returns the flag's name before and after [`GRADUATED`].
fn spellings(flag: &str) -> [&str; 2] {
    [flag, flag.strip_prefix(EXPERIMENTAL).unwrap_or(flag)]
}

fn is_overridden(chosen: &Programs, flag: &str) -> bool {
    let is_set = |it: &&str| chosen.variables().any(|(name, _)| name == variable(it));
    spellings(flag).iter().any(|it| chosen.has_flag(it) || is_set(it))
}

/// Returns the variables for a member. A release ignores one that it does not know, but would reject such a flag.
pub(super) fn variables(
    chosen: &Programs,
    release: Option<Release>,
    spec: &RunSpec,
) -> impl Iterator<Item = (String, String)> {
    let kept = all(spec).into_iter().filter(|(flag, ..)| !is_overridden(chosen, flag));
    let spelling = usize::from(release >= Some(GRADUATED));
    let own = promotes_learners(chosen).then(|| (variable(PROMOTE_LEARNERS), "true".to_owned()));
    kept.map(move |(flag, _, value)| (variable(spellings(flag)[spelling]), value)).chain(own)
}

/// Returns whether the leader is told to promote learners, which only `mettled` can.
pub(super) fn promotes_learners(chosen: &Programs) -> bool {
    chosen.are_one_mettled() && !is_overridden(chosen, PROMOTE_LEARNERS)
}

/// Describes the scenario's settings that the user's own flags and variables replace.
pub(super) fn overridden(chosen: &Programs, spec: &RunSpec) -> impl Iterator<Item = String> {
    let replaced = all(spec).into_iter().filter(|(flag, ..)| is_overridden(chosen, flag));
    replaced.filter_map(|(_, key, value)| {
        Some(format!("`{} = {value}`, which --server-flag or --server-env replaces", key?))
    })
}

/// Describes the setting that a member has ignored, if this line of its log says so.
pub(super) fn ignored(line: &str, release: Option<Release>, spec: &RunSpec) -> Option<String> {
    let (_, rest) = line.split_once("unrecognized environment variable")?;
    let is_part = |it: &char| it.is_ascii_alphanumeric() || *it == '_';
    let name: String = rest[rest.find("ETCD_")?..].chars().take_while(is_part).collect();
    let is_it = |(flag, ..): &Setting| spellings(flag).iter().any(|it| variable(it) == name);
    let what = match all(spec).into_iter().find(is_it) {
        Some((_, Some(key), value)) => format!("`{key} = {value}`"),
        _ => name,
    };
    let server = release.map_or_else(|| "the server".to_owned(), |it| format!("etcd {it}"));
    Some(format!("{what}, because {server} has no such setting"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::test_plan;

    fn spec() -> RunSpec {
        RunSpec::from(&test_plan("catch_up_entries = 7"))
    }

    #[test]
    fn each_release_gets_its_own_spelling_unless_the_user_has_set_either() {
        let names = |chosen: &Programs, minor| -> Vec<String> {
            let spec = spec();
            let all = variables(chosen, Some(Release(3, minor, 1)), &spec);
            all.map(|(name, _)| name).filter(|it| it.contains("CATCHUP")).collect()
        };
        let mut chosen = Programs::default();
        assert_eq!(names(&chosen, 5), ["ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES"]);
        assert_eq!(names(&chosen, 7), ["ETCD_SNAPSHOT_CATCHUP_ENTRIES"]);
        chosen.server_env.push("ETCD_SNAPSHOT_CATCHUP_ENTRIES=9".into());
        assert!(names(&chosen, 5).is_empty());
        assert!(overridden(&chosen, &spec()).any(|it| it.starts_with("`catch_up_entries = 7`")));
    }

    #[test]
    fn an_ignored_variable_is_named_by_its_key() {
        let line =
            |name| format!(r#"{{"msg":"unrecognized environment variable","v":"{name}=7"}}"#);
        let said = |name| ignored(&line(name), Some(Release(3, 5, 1)), &spec()).unwrap();
        assert_eq!(
            said("ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES"),
            "`catch_up_entries = 7`, because etcd 3.5.1 has no such setting"
        );
        assert!(said("ETCD_MISSPELT").starts_with("ETCD_MISSPELT, "));
    }
}
