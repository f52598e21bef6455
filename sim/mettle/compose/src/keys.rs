//! Sorts the keys of a Compose file into those that are honoured, those without effect, and the rest, which are errors.

use serde_json::Value;

use crate::yaml::{entries, flag, items, text};

const TOP_LEVEL: [&str; 8] =
    ["configs", "include", "name", "networks", "secrets", "services", "version", "volumes"];

const HONOURED: [&str; 28] = [
    "build",
    "command",
    "configs",
    "container_name",
    "depends_on",
    "deploy",
    "domainname",
    "entrypoint",
    "env_file",
    "environment",
    "extra_hosts",
    "healthcheck",
    "hostname",
    "image",
    "init",
    "links",
    "networks",
    "profiles",
    "restart",
    "scale",
    "secrets",
    "stop_grace_period",
    "stop_signal",
    "tmpfs",
    "user",
    "volumes",
    "working_dir",
    "platform",
];

/// These concern the real machine, or limit what a simulation does not: computing takes no time, memory has no limit,
/// nothing restricts access to files, and all names are in `/etc/hosts`.
const WITHOUT_EFFECT: [&str; 45] = [
    "annotations",
    "attach",
    "blkio_config",
    "cap_drop",
    "cgroup",
    "cgroup_parent",
    "cpu_count",
    "cpu_percent",
    "cpu_period",
    "cpu_quota",
    "cpu_rt_period",
    "cpu_rt_runtime",
    "cpu_shares",
    "cpus",
    "cpuset",
    "develop",
    "dns",
    "dns_opt",
    "dns_search",
    "expose",
    "group_add",
    "isolation",
    "label_file",
    "labels",
    "logging",
    "mac_address",
    "mem_limit",
    "mem_reservation",
    "mem_swappiness",
    "memswap_limit",
    "oom_kill_disable",
    "oom_score_adj",
    "pids_limit",
    "ports",
    "pull_policy",
    "pull_refresh_after",
    "read_only",
    "runtime",
    "security_opt",
    "shm_size",
    "stdin_open",
    "storage_opt",
    "tty",
    "userns_mode",
    "device_cgroup_rules",
];

/// The capabilities for calls that a simulated container is denied.
const PRIVILEGES: [&str; 4] = ["ALL", "NET_ADMIN", "SYS_ADMIN", "SYS_TIME"];
/// The beginnings of the kernel's settings that only raise a limit, or concern what is not simulated.
const HARMLESS_SYSCTLS: [&str; 8] = [
    "fs.",
    "kernel.",
    "net.core.",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.tcp_max_syn_backlog",
    "net.ipv6.",
    "vm.",
];
/// A limit of open files below this is meant to be met.
const OPEN_FILES_MIN: u64 = 1024;

/// Returns the error for what changes a container in a way that is not simulated.
pub(crate) fn unsupported(what: &str) -> String {
    format!(
        "{what} is not simulated; if the service works without it, remove it in an override file, with `!reset`"
    )
}

pub(crate) fn check_top_level(document: &Value) -> Result<(), String> {
    let mut keys = entries(document).map(|(key, _)| key);
    match keys.find(|key| !TOP_LEVEL.contains(&key.as_str()) && !key.starts_with("x-")) {
        Some(key) => Err(format!("the top-level key `{key}` is unknown or not supported")),
        None => Ok(()),
    }
}

/// Returns the keys of a service that have no effect. Fails at one whose effect is not simulated.
pub(crate) fn check_service(service: &Value) -> Result<Vec<String>, String> {
    let mut ignored = Vec::new();
    for (key, value) in
        entries(service).filter(|(key, value)| !key.starts_with("x-") && !value.is_null())
    {
        if !HONOURED.contains(&key.as_str()) {
            has_no_effect(key, value)
                .then(|| ignored.push(key.clone()))
                .ok_or_else(|| unsupported(&format!("`{key}`")))?;
        }
    }
    for (network, settings) in entries(&service["networks"]) {
        if let Some(key) = ["ipv4_address", "ipv6_address", "link_local_ips"]
            .iter()
            .find(|key| !settings[**key].is_null())
        {
            return Err(unsupported(&format!("`networks.{network}.{key}`")));
        }
    }
    let deployment = entries(&service["deploy"])
        .filter(|(key, _)| !["replicas", "restart_policy"].contains(&key.as_str()));
    ignored.extend(deployment.map(|(key, _)| format!("deploy.{key}")));
    Ok(ignored)
}

fn has_no_effect(key: &str, value: &Value) -> bool {
    let mut texts = items(value).iter().map(text);
    match key {
        "cap_add" => {
            texts.all(|name| !PRIVILEGES.contains(&name.to_uppercase().trim_start_matches("CAP_")))
        }
        "sysctls" => texts.all(|line| HARMLESS_SYSCTLS.iter().any(|start| line.starts_with(start))),
        "privileged" | "use_api_socket" => flag(value) == Some(false),
        "network_mode" => ["bridge", "default"].contains(&text(value).as_str()),
        "ipc" => ["private", "shareable"].contains(&text(value).as_str()),
        "ulimits" => entries(value).all(|(name, limit)| {
            let soft = text(limit.get("soft").unwrap_or(limit)).parse::<u64>();
            match name.as_str() {
                "nofile" => !soft.is_ok_and(|files| files < OPEN_FILES_MIN),
                "as" | "cpu" | "data" | "fsize" => soft.is_err(),
                _ => true,
            }
        }),
        _ => WITHOUT_EFFECT.contains(&key) || value.as_array().is_some_and(Vec::is_empty),
    }
}
