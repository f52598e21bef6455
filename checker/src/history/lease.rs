//! Requests and responses of etcd's lease service, using etcd's field names.

use serde::{Deserialize, Serialize};

use super::{Blob, Header};

/// A request to grant a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseGrantRequest {
    /// The id of the lease; 0 lets the server choose.
    #[serde(rename = "ID", skip_serializing_if = "super::is_default")]
    pub id: i64,
    /// The requested TTL, in seconds.
    #[serde(rename = "TTL")]
    pub ttl: i64,
}

/// The response to a lease grant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseGrantResponse {
    /// The response header, with the store's revision at the time of the grant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The id of the lease.
    #[serde(rename = "ID")]
    pub id: i64,
    /// The granted TTL in seconds, which may exceed the requested TTL; 0 if it was not recorded.
    #[serde(rename = "TTL")]
    pub ttl: i64,
}

/// A request to revoke or renew a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseRequest {
    /// The id of the lease.
    #[serde(rename = "ID")]
    pub id: i64,
}

/// The response to a lease revocation, which deletes all keys attached to the lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseRevokeResponse {
    /// The response header, with the store's revision after the revocation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
}

/// The response to one lease renewal (keep-alive).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseKeepAliveResponse {
    /// The response header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The id of the lease.
    #[serde(rename = "ID")]
    pub id: i64,
    /// The new TTL in seconds; 0 if the lease does not exist.
    #[serde(rename = "TTL")]
    pub ttl: i64,
}

/// A request for the remaining TTL of a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseTimeToLiveRequest {
    /// The id of the lease.
    #[serde(rename = "ID")]
    pub id: i64,
    /// Whether to return the attached keys too.
    #[serde(skip_serializing_if = "super::is_default")]
    pub keys: bool,
}

/// The response to a request for the remaining TTL of a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseTimeToLiveResponse {
    /// The response header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The id of the lease.
    #[serde(rename = "ID")]
    pub id: i64,
    /// The remaining TTL in seconds; -1 if the lease does not exist.
    #[serde(rename = "TTL")]
    pub ttl: i64,
    /// The originally granted TTL, in seconds.
    #[serde(rename = "grantedTTL", skip_serializing_if = "super::is_default")]
    pub granted_ttl: i64,
    /// The keys attached to the lease, in any order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<Blob>,
}

impl LeaseTimeToLiveResponse {
    /// Returns whether the lease was not found. An overdue lease has a negative TTL too, but keeps its granted one.
    pub(crate) fn is_missing(&self) -> bool {
        self.ttl < 0 && self.granted_ttl == 0
    }
}

/// A request to list all leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseLeasesRequest {}

/// The response to a request to list all leases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseLeasesResponse {
    /// The response header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The leases, in any order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leases: Vec<LeaseStatus>,
}

/// One entry in a list of leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseStatus {
    /// The id of the lease.
    #[serde(rename = "ID")]
    pub id: i64,
}
