//! Checks of the proxy, of `mettle-client`, and of what departed clients leave behind.

checks! {
    /// Once its clients have left, a member holds none of their calls, watchers, tasks, connections or memory.
    MEMBER_BASELINE: "state.baseline", Leak, "a member frees what its clients used";
    /// A member reserves memory for a large response, and frees it if the client stops reading for 5 s.
    SEND_TIMEOUT: "api.send_timeout", Leak, "a member frees an unread response";
    /// A small request that touches many values takes no more memory on any member than its response needs there.
    MEMORY_BOUNDED: "state.memory", Leak, "a request takes bounded memory";
    /// Once its clients have left, the proxy holds none of their calls, watchers, tasks, connections or memory.
    PROXY_BASELINE: "proxy.baseline", Leak, "the proxy frees what its clients used";
    /// A cached read includes every write that the proxy has acknowledged.
    PROXY_OWN_WRITES: "proxy.own_writes", StaleRead, "a cached read includes acknowledged writes";
    /// A request through the proxy has the result that it would have at a member, within the namespace.
    PROXY_TRANSPARENT: "proxy.transparent", Response, "the proxy responds as a member does";
    /// The cache serves the reads and watches that the manual lists, and the cluster serves the others.
    PROXY_CACHES: "proxy.cache_use", Response, "the cache serves what it should";
    /// A watcher of the proxy promptly gets exactly the responses that it has requested.
    PROXY_WATCH: "proxy.watch", Response, "a watcher of the proxy gets its responses";
    /// The proxy sends a write once, with only the listed headers, reports a failure, and then uses another member.
    PROXY_FORWARDS: "proxy.forwarding", Response, "the proxy forwards a write once";
    /// Without a cluster, the proxy is unhealthy and ends reads and `hasleader` streams. Other streams resume later.
    PROXY_OUTAGE: "proxy.outage", Unavailability, "the proxy reports an outage and recovers";
    /// A client that stops reading loses only that call, and other calls get its share of the proxy's memory.
    PROXY_BUDGET: "proxy.slow_clients", Unavailability, "a slow client of the proxy harms no other";
    /// The cache gives a caller only what it may read, and a watcher ends when it loses access.
    PROXY_PERMISSIONS: "proxy.permissions", Response, "the cache applies the permissions of the caller";
    /// The library retries on the next endpoint for a limited time, and never repeats a write that may have been applied.
    CLIENT_RETRIES: "client.retries", Response, "the library retries only what is safe";
    /// The library acts as its user, and logs in again when its token is rejected.
    CLIENT_LOGIN: "client.login", Response, "the library keeps its login";
    /// Reads, lists and cached watches of the library match the cluster, within their limits and at their stated cost.
    CLIENT_CACHE: "client.cache", Response, "a cache matches the cluster";
    /// A leader keeps its lease and notices its loss, and the next candidate then takes over in time.
    CLIENT_SUCCESSION: "client.succession", Unavailability, "candidates lead in turn";
    /// A leader trusts its lease for no longer than a member has promised it, however late the responses come.
    CLIENT_LEASE: "client.lease_trust", Response, "a leader trusts only a promised lease";
    /// A work queue gives each key to one worker when it is due, and keeps to its limit and its backoff.
    WORK_QUEUE: "client.work_queue", Response, "a work queue hands out due keys";
}
