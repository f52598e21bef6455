//! The operations of the cache clients, as a plan records them, and their generator.

#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]

use mettle_observe::spec::RunSpec;
use mettle_scenarios::tape::{Step, StepName, StepPurpose};
use mettle_scenarios::time::SECOND;
use mettle_world::stream::Streams;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Operation {
    /// Lists the cached range.
    List(Source),
    /// Reads a key, and changes it unless someone else has.
    Update { key: u8, from: Source, deletes: bool },
    /// Wins the election and writes under its fence. Then resigns, or lets its lease expire.
    Lead { hold_ms: u16, resigns: bool },
    /// Leads until the lease is lost, because each response to a renewal is `slowdown_ms` later than the last.
    LeadUntilLost { slowdown_ms: u16 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    Cluster,
    Serializable,
    Linearizable,
}

impl Operation {
    pub(crate) fn of(step: &Step) -> Result<Operation, String> {
        match Operation::deserialize(&step.request).map_err(|error| error.to_string())? {
            Operation::Update { key: 10.., .. } => Err("its key exceeds 9".to_owned()),
            _ if !Step::CACHE_CLIENTS.contains(&step.name.client) => {
                Err("its client has no cache".to_owned())
            }
            valid => Ok(valid),
        }
    }
}

/// Draws the steps of one client. Lane 0 uses keys, and the others are candidates.
pub(crate) fn draw(spec: &RunSpec, streams: Streams, client: u16) -> Vec<Step> {
    let (mut steps, traffic) = (Vec::new(), &spec.traffic);
    for lane in 0..3 {
        let (mut stream, mut at_ns) =
            (streams.open("cache steps", client.into(), u64::from(lane)), 0);
        let pause_ns =
            if lane == 0 { 2 * traffic.pace_ns } else { 4 * SECOND * traffic.cache_clients };
        for ordinal in 1.. {
            at_ns += SECOND / 100 + stream.below(pause_ns + 1);
            if at_ns >= spec.duration_ns {
                break;
            }
            let from = match stream.below(8) {
                0 => Source::Cluster,
                1 | 2 => Source::Serializable,
                _ => Source::Linearizable,
            };
            let (key, is_rare) = (stream.below(traffic.keys.min(10)) as u8, stream.below(4) == 0);
            let operation = match (lane, stream.below(2)) {
                (0, 0) => Operation::List(from),
                (0, _) => Operation::Update { key, from, deletes: is_rare },
                (_, 0) if is_rare => {
                    Operation::LeadUntilLost { slowdown_ms: 200 + stream.below(450) as u16 }
                }
                _ => Operation::Lead { hold_ms: stream.below(1000) as u16, resigns: !is_rare },
            };
            steps.push(Step {
                name: StepName { client, lane, ordinal },
                member: 1,
                at_ns,
                deadline_ns: traffic.deadline_ns,
                hurried: false,
                abandoned_ns: None,
                aim: StepPurpose::Answer,
                op: Step::CACHE.to_owned(),
                request: serde_json::json!(operation),
            });
        }
    }
    steps
}
