/// A request of etcd's client API, with one variant for each RPC.
#[derive(Clone, Copy)]
pub enum Call<'a> {
    /// The `Range` RPC.
    Range(&'a crate::etcdserverpb::RangeRequest),
    /// The `RangeStream` RPC.
    RangeStream(&'a crate::etcdserverpb::RangeRequest),
    /// The `Put` RPC.
    Put(&'a crate::etcdserverpb::PutRequest),
    /// The `DeleteRange` RPC.
    DeleteRange(&'a crate::etcdserverpb::DeleteRangeRequest),
    /// The `Txn` RPC.
    Txn(&'a crate::etcdserverpb::TxnRequest),
    /// The `Compact` RPC.
    Compact(&'a crate::etcdserverpb::CompactionRequest),
    /// The `Watch` RPC.
    Watch(&'a crate::etcdserverpb::WatchRequest),
    /// The `LeaseGrant` RPC.
    LeaseGrant(&'a crate::etcdserverpb::LeaseGrantRequest),
    /// The `LeaseRevoke` RPC.
    LeaseRevoke(&'a crate::etcdserverpb::LeaseRevokeRequest),
    /// The `LeaseKeepAlive` RPC.
    LeaseKeepAlive(&'a crate::etcdserverpb::LeaseKeepAliveRequest),
    /// The `LeaseTimeToLive` RPC.
    LeaseTimeToLive(&'a crate::etcdserverpb::LeaseTimeToLiveRequest),
    /// The `LeaseLeases` RPC.
    LeaseLeases(&'a crate::etcdserverpb::LeaseLeasesRequest),
    /// The `MemberAdd` RPC.
    MemberAdd(&'a crate::etcdserverpb::MemberAddRequest),
    /// The `MemberRemove` RPC.
    MemberRemove(&'a crate::etcdserverpb::MemberRemoveRequest),
    /// The `MemberUpdate` RPC.
    MemberUpdate(&'a crate::etcdserverpb::MemberUpdateRequest),
    /// The `MemberList` RPC.
    MemberList(&'a crate::etcdserverpb::MemberListRequest),
    /// The `MemberPromote` RPC.
    MemberPromote(&'a crate::etcdserverpb::MemberPromoteRequest),
    /// The `Alarm` RPC.
    Alarm(&'a crate::etcdserverpb::AlarmRequest),
    /// The `Status` RPC.
    Status(&'a crate::etcdserverpb::StatusRequest),
    /// The `Defragment` RPC.
    Defragment(&'a crate::etcdserverpb::DefragmentRequest),
    /// The `Hash` RPC.
    Hash(&'a crate::etcdserverpb::HashRequest),
    /// The `HashKV` RPC.
    HashKv(&'a crate::etcdserverpb::HashKvRequest),
    /// The `Snapshot` RPC.
    Snapshot(&'a crate::etcdserverpb::SnapshotRequest),
    /// The `MoveLeader` RPC.
    MoveLeader(&'a crate::etcdserverpb::MoveLeaderRequest),
    /// The `Downgrade` RPC.
    Downgrade(&'a crate::etcdserverpb::DowngradeRequest),
    /// The `AuthEnable` RPC.
    AuthEnable(&'a crate::etcdserverpb::AuthEnableRequest),
    /// The `AuthDisable` RPC.
    AuthDisable(&'a crate::etcdserverpb::AuthDisableRequest),
    /// The `AuthStatus` RPC.
    AuthStatus(&'a crate::etcdserverpb::AuthStatusRequest),
    /// The `Authenticate` RPC.
    Authenticate(&'a crate::etcdserverpb::AuthenticateRequest),
    /// The `UserAdd` RPC.
    UserAdd(&'a crate::etcdserverpb::AuthUserAddRequest),
    /// The `UserGet` RPC.
    UserGet(&'a crate::etcdserverpb::AuthUserGetRequest),
    /// The `UserList` RPC.
    UserList(&'a crate::etcdserverpb::AuthUserListRequest),
    /// The `UserDelete` RPC.
    UserDelete(&'a crate::etcdserverpb::AuthUserDeleteRequest),
    /// The `UserChangePassword` RPC.
    UserChangePassword(&'a crate::etcdserverpb::AuthUserChangePasswordRequest),
    /// The `UserGrantRole` RPC.
    UserGrantRole(&'a crate::etcdserverpb::AuthUserGrantRoleRequest),
    /// The `UserRevokeRole` RPC.
    UserRevokeRole(&'a crate::etcdserverpb::AuthUserRevokeRoleRequest),
    /// The `RoleAdd` RPC.
    RoleAdd(&'a crate::etcdserverpb::AuthRoleAddRequest),
    /// The `RoleGet` RPC.
    RoleGet(&'a crate::etcdserverpb::AuthRoleGetRequest),
    /// The `RoleList` RPC.
    RoleList(&'a crate::etcdserverpb::AuthRoleListRequest),
    /// The `RoleDelete` RPC.
    RoleDelete(&'a crate::etcdserverpb::AuthRoleDeleteRequest),
    /// The `RoleGrantPermission` RPC.
    RoleGrantPermission(&'a crate::etcdserverpb::AuthRoleGrantPermissionRequest),
    /// The `RoleRevokePermission` RPC.
    RoleRevokePermission(&'a crate::etcdserverpb::AuthRoleRevokePermissionRequest),
    /// The `Lock` RPC.
    Lock(&'a crate::v3lockpb::LockRequest),
    /// The `Unlock` RPC.
    Unlock(&'a crate::v3lockpb::UnlockRequest),
    /// The `Campaign` RPC.
    Campaign(&'a crate::v3electionpb::CampaignRequest),
    /// The `Proclaim` RPC.
    Proclaim(&'a crate::v3electionpb::ProclaimRequest),
    /// The `Leader` RPC.
    Leader(&'a crate::v3electionpb::LeaderRequest),
    /// The `Observe` RPC.
    Observe(&'a crate::v3electionpb::LeaderRequest),
    /// The `Resign` RPC.
    Resign(&'a crate::v3electionpb::ResignRequest),
}
