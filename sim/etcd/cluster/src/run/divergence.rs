//! Names the entry at which the stores of two members began to differ, in a cluster that has not converged.

use mettle_checker::history::{Blob, RangeRequest, RangeResponse, Request, Response};
use mettle_observe::violation::shown_key;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use crate::client::Client;
use crate::client::snapshot::all_keys;
use crate::context::RunContext;
use crate::stored_log::StoredLogs;

pub(super) async fn locate(run: RunContext) {
    let members = run.model().serving();
    if run.target.wal_decoder().is_none() || run.model().open_epoch().is_none() {
        return;
    }
    let client = run.client_beside(ClientNumber::OPERATOR);
    for pair in members.windows(2).map(|it| [it[0], it[1]]) {
        let Some((revision, key, is_first)) = first_difference(&client, pair).await else {
            continue;
        };
        let entry = StoredLogs::of(run.model()).first_change(&key, revision).filter(|_| is_first);
        let since = match entry {
            Some(entry) => format!(" for the first time, from {entry} on"),
            None if is_first => " for the first time".to_owned(),
            None => ", and earlier revisions cannot be read".to_owned(),
        };
        let ([one, other], key) = (pair, shown_key(&key));
        let reason =
            format!("{one} and {other} differ in the key {key} at revision {revision}{since}");
        return run.verify(checks::STATES_EQUAL, [one, other], false, reason);
    }
}

/// Returns the lowest readable revision at which two stores differ, a key that differs, and whether the revision
/// before it was compared.
async fn first_difference(client: &Client, pair: [Member; 2]) -> Option<(i64, Blob, bool)> {
    let [one, other] =
        read(client, pair, 0).await?.map(|it| it.header.unwrap_or_default().revision);
    let mut high = one.min(other);
    let (mut key, mut low, mut is_first) =
        (differing_key(read(client, pair, high).await?)?, 1, true);
    while low + 1 < high {
        let middle = low.midpoint(high);
        match read(client, pair, middle).await.map(differing_key) {
            Some(Some(found)) => (high, key) = (middle, found),
            compared => (low, is_first) = (middle, compared.is_some()),
        }
    }
    Some((high, key, is_first))
}

async fn read(
    client: &Client,
    [one, other]: [Member; 2],
    revision: i64,
) -> Option<[RangeResponse; 2]> {
    let request = Request::Range(RangeRequest { revision, serializable: true, ..all_keys() });
    let at = async |member| match client.call_unrecorded(member, request.clone(), SECOND).await {
        Ok(Response::Range(response)) => Some(response),
        _ => None,
    };
    Some([at(one).await?, at(other).await?])
}

fn differing_key([one, other]: [RangeResponse; 2]) -> Option<Blob> {
    let same = one.kvs.iter().zip(&other.kvs).take_while(|(one, other)| one == other).count();
    [one, other].iter().filter_map(|it| Some(it.kvs.get(same)?.key.clone())).min()
}
