//! Checks of leases, streams, leadership and maintenance calls, made during a simulation instead of on its history.

checks! {
    /// A lease gets the requested TTL, raised to the minimum of 1.5 election timeouts.
    LEASE_MIN_TTL: "lease.minimum_ttl", Lease, "a lease is granted for the time asked, and outlives an election";
    /// A lease that reuses a revoked id does not inherit the old deadline.
    LEASE_REGRANT: "lease.regrant", Lease, "a lease that is granted again begins anew";
    /// A lease that is renewed in time survives leadership transfers.
    LEASE_RENEWED: "lease.renewed", Lease, "a lease that is renewed lives on";
    /// The remaining TTL of a lease falls unless the lease is renewed.
    LEASE_COUNTS_DOWN: "lease.counts_down", Lease, "a lease that nobody renews runs out";
    /// A new leader continues a long lease from its checkpoint.
    LEASE_CHECKPOINT: "lease.checkpoint", Lease, "a new leader does not reset a lease";
    /// No applied expiry or checkpoint ends a lease before the TTL of its grant or of an acknowledged renewal.
    LEASE_PROMISED: "lease.promise_replicated", Lease, "the replicated state keeps every lease promise";
    /// `LeaseTimeToLive` lists every key whose put was acknowledged before the request.
    LEASE_KEYS: "lease.keys_current", Lease, "a lease is told as it is";
    /// Each keep-alive on a stream gets its response, in order.
    KEEP_ALIVE_EACH: "lease.keep_alive_each", Lease, "each renewal on a stream is answered";
    /// Keep-alives on one stream are processed concurrently.
    KEEP_ALIVE_PIPELINED: "lease.keep_alive_pipelined", Unavailability, "renewals on a stream do not wait for each other";
    /// A cancelled watch gets its cancel response.
    WATCH_CANCEL: "stream.cancel", Response, "watches end when cancelled";
    /// A watcher that asked for progress notifications gets them.
    WATCH_PROGRESS: "stream.progress", Unavailability, "progress is told";
    /// A watch continues after its client sends an empty request or closes its half of the stream.
    WATCH_HALF_CLOSE: "stream.half_close", Response, "a watcher is told whatever else its client does";
    /// Only a watch with `hasleader` ends because there is no leader.
    NO_LEADER_UNASKED: "leader.required_only", Response, "only who asks for a leader is told of none";
    /// A member without a quorum reports that it is unhealthy, and ends requests that have `hasleader`.
    NO_LEADER_REPORTED: "leader.loss_reported", Unavailability, "a minority knows that nobody leads";
    /// Repeated short periods without a leader do not end a watch that has `hasleader`.
    NO_LEADER_BRIEFLY: "leader.brief_loss", Response, "moments without a leader do not add up";
    /// A member reports that it is healthy only if it knows a leader.
    HEALTH_NEEDS_LEADER: "leader.health", Response, "health needs a leader";
    /// After a successful `MoveLeader`, the target has been elected.
    HANDED_OVER: "leader.transfer_done", Response, "a leader that says yes has handed over";
    /// In a healthy cluster, `MoveLeader` returns within two election timeouts.
    TRANSFER_PROMPT: "leader.transfer_prompt", Unavailability, "who leads hands over at once";
    /// A leader transfers leadership before a graceful stop.
    TRANSFER_ON_STOP: "leader.transfer_on_stop", Unavailability, "a leader that stops hands over first";
    /// A graceful stop ends within three election timeouts and one state flush.
    STOPS_IN_TIME: "process.stops", Unavailability, "who is told to stop ends in time";
    /// A malformed key-value request is rejected.
    MALFORMED_REJECTED: "api.malformed", Response, "malformed requests are refused";
    /// Each kind of invalid request gets its own error code and text.
    ERROR_SPECIFIC: "api.error_text", Response, "a wrong request gets its own refusal";
    /// A write of exactly `--max-request-bytes` is accepted, one byte more is rejected, and a read has no such limit.
    REQUEST_SIZE: "api.request_size", Response, "the request size limit is exact";
    /// A lease is granted with the requested TTL, or with 1.5 election timeouts if that is longer.
    GRANTED_TTL: "api.granted_ttl", Response, "a lease gets the requested or the minimum ttl";
    /// A slow reader gets a complete range or snapshot of one revision, and a response to each keep-alive, in order.
    SLOW_READER: "stream.slow_reader", Response, "a slow reader gets a complete response";
    /// Reads through the JSON gateway and with gzip are linearizable too.
    READ_FORMS: "api.read_forms", StaleRead, "a read is linearizable in every form";
    /// gRPC reflection lists the services that the member serves.
    REFLECTION: "api.reflection", Response, "reflection lists what is served";
    /// The fields of a `Status` response are consistent.
    STATUS: "api.status", Response, "status says what can be";
    /// `/livez`, `/readyz`, `/health` and the main gauges agree with the API, on an idle member and during an alarm.
    MONITORING: "api.monitoring", Response, "monitoring agrees with the api";
    /// Each member reports one id of its own, and all report one cluster id.
    STABLE_IDS: "api.stable_ids", Response, "members keep their ids";
    /// `HashKV` responses agree for the same revision and compact revision.
    HASH_KV: "api.hash_kv", StateDivergence, "hashes asked for agree";
    /// `Hash` reports a revision that clients can have written.
    HASH: "api.hash", Response, "a state's hash is of what was written";
    /// Automatic compaction keeps at least the last half of the retention period.
    RETENTION_KEPT: "compaction.retention", Response, "who compacts by itself keeps the history of its time";
    /// Automatic compaction removes older revisions in time.
    RETENTION_ENFORCED: "compaction.runs", Response, "who compacts by itself does so in time";
    /// A member over its quota rejects puts and raises NOSPACE.
    QUOTA: "alarm.quota", Response, "a member over its quota refuses puts and raises the alarm";
    /// No put succeeds while NOSPACE is raised.
    NOSPACE: "alarm.nospace", Response, "who has no space takes no put";
    /// No write succeeds while CORRUPT is raised.
    CORRUPT: "alarm.corrupt", Response, "nobody writes while a state is said to be damaged";
    /// Disarming an alarm leaves the other alarms raised.
    DISARM_ONE: "alarm.disarm_one", Response, "who disarms one alarm disarms no other";
    /// An alarm is reported with its own type.
    ALARM_TYPE: "alarm.type", Response, "an alarm is told as what it is";
    /// No leader of a `mettle-client` election writes under its fence once a later one has won.
    ELECTION_EXCLUSIVE: "client.one_leader", Response, "an election has one leader at a time";
    /// An informer's changes add up to the keys of its cache.
    INFORMER: "client.informer", Response, "an informer converges";
    /// A stream ends on the member when `mettle-client`'s caller drops its response.
    STREAMS_END: "client.streams_end", Unavailability, "a dropped stream ends";
    /// The proxy ends the streams on a member that hangs or is cut off, if another serves.
    PROXY_LEAVES: "proxy.failover", Unavailability, "streams leave a failed member";
    /// A progress request gets a response after its stream has moved from the proxy's cache to the cluster.
    PROXY_PROGRESS: "proxy.progress", Unavailability, "a moved stream reports progress";
    /// After a restore, a new watcher of the proxy starts no later than the next write.
    PROXY_WATCH_START: "proxy.watch_start", Response, "a new watcher misses no write";
    /// A watch stream returns to the proxy's cache once that can serve it.
    PROXY_RETURNS: "proxy.returns", Unavailability, "a moved stream returns";
    /// A client whose user always has every permission is never denied.
    AUTH_ENTITLED: "auth.entitled", Response, "an entitled client is not denied";
    /// A member keeps accepting a simple token that is in use there, and any token until it expires or is revoked or evicted.
    AUTH_TOKEN_KEPT: "auth.token_kept", Response, "a token in use stays valid";
    /// A quorum can add the first users and roles while another member is down.
    AUTH_SET_UP: "auth.set_up", Unavailability, "a quorum can set up authentication";
    /// While a user's roles do not change, each request is allowed exactly if they cover it.
    AUTH_DECISION: "auth.decision", Response, "permissions cover exactly their ranges";
    /// Each call of the Auth service has the documented result or error, and advances the auth revision as documented.
    AUTH_RESPONSE: "auth.response", Response, "the Auth service follows its model";
    /// A scenario's `rpc` has the result that its `expect` states.
    RPC_EXPECTED: "rpc.expected", Response, "a scripted call has its expected result";
    /// A scenario's `rpc` on keys, users or roles is allowed exactly if its user has the permissions.
    RPC_PERMISSION: "rpc.permission", Response, "a scripted call needs its permissions";
    /// A token that was revoked, has expired or was never issued is rejected.
    AUTH_TOKEN_ENDS: "auth.token_ends", Response, "an invalid token is rejected";
    /// A change to the policy promptly ends the watchers and observers that lose their permission, and no others.
    AUTH_STREAMS: "auth.streams", Response, "a stream ends with its permission";
    /// Each call of a lock or an election changes the keys as its key operation would, in every field.
    LOCK_KEYS: "lock.keys", Response, "locks and elections are key operations";
    /// Each response of a lock or an election matches the keys, and no waiter succeeds before its turn.
    LOCK_RESPONSE: "lock.response", Response, "locks and elections report their keys";
    /// A waiter succeeds once it is first and fails once its key is gone, and `Observe` delivers each new leader and value.
    LOCK_LIVE: "lock.live", Unavailability, "a waiting call responds when it is due";
    /// A leader's key keeps its lease, even if `Proclaim` omits it.
    LOCK_KEEPS_LEASE: "lock.keeps_lease", Lease, "the key of a leader keeps its lease";
    /// A waiter that gives up leaves the queue of its lock, even if it has repeated its call.
    LOCK_WAITER_LEAVES: "lock.waiter_leaves", Unavailability, "a waiter that gives up leaves the queue";
}
