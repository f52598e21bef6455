//! Reads what a sweep has found from the output of `sweep --json`.

use serde_json::Value;

/// Returns whether `text` is part of `CHECK: REASON` for any finding of the sweep's examples.
pub(crate) fn mention(sweep: &Value, text: &str) -> bool {
    let examples = sweep["examples"].as_array().into_iter().flatten();
    let mut findings = examples.filter_map(|it| it["findings"].as_array()).flatten();
    findings.any(|finding| {
        let [check, reason] = ["checker", "reason"].map(|key| finding[key].as_str().unwrap_or(""));
        finding["verdict"] != "unknown" && format!("{check}: {reason}").contains(text)
    })
}

/// Returns whether the sweep has exited as broken, with a finding that mentions `text`.
pub(crate) fn is_broken_by(sweep: &std::process::Output, text: &str) -> bool {
    let result = serde_json::from_slice(&sweep.stdout).unwrap_or_default();
    sweep.status.code() == Some(1) && mention(&result, text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_conclusive_finding_counts() {
        let findings = json!([
            { "verdict": "broken", "checker": "linearizability", "reason": "stale read: get /a" },
            { "verdict": "unknown", "checker": "isolation", "reason": "out of time" },
        ]);
        let sweep =
            json!({ "examined": { "no_error": 1 }, "examples": [{ "findings": findings }] });
        assert!(mention(&sweep, "linearizability: stale read"));
        assert!(!mention(&sweep, "isolation") && !mention(&sweep, "no_error"));
    }
}
