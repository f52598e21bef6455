//! The checks of the traffic of Kubernetes' API servers.

crate::declare_checks! {
    /// A cache that a paged list and a watch have filled equals the store at the cache's revision.
    pub CACHE: "kubernetes.cache", StaleRead, "a watch cache equals the store";
    /// Without faults, progress requests bring a cache to the revision of a linearizable read within 3 s.
    pub PROGRESS: "kubernetes.progress", Unavailability, "progress requests refresh a watch cache";
}
