//! Builds descriptors whose JSON field names match etcd's protos.
//!
//! This project's protos use Rust-style field names, and give etcd's name in `json_name` where it differs.

use prost::Message as _;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorSet};

/// Returns the descriptors for parsing requests, which also accept camel-case names such as `rangeEnd`.
pub(super) fn for_requests() -> DescriptorPool {
    DescriptorPool::decode(mettle_api::DESCRIPTORS).expect("the embedded descriptors are valid")
}

/// Returns the descriptors for writing responses, which use etcd's proto field names.
pub(super) fn for_responses() -> DescriptorPool {
    let mut set = FileDescriptorSet::decode(mettle_api::DESCRIPTORS)
        .expect("the embedded descriptors are valid");
    for message in set.file.iter_mut().flat_map(|file| &mut file.message_type) {
        let is_in_camel_case = ["StatusResponse", "DowngradeInfo"].contains(&message.name());
        for field in &mut message.field {
            if !is_in_camel_case && !is_named(field) {
                field.json_name = field.name.clone();
            }
        }
    }
    DescriptorPool::from_file_descriptor_set(set).expect("the embedded descriptors are valid")
}

/// Returns whether a field's `json_name` is etcd's proto name rather than protobuf's camel-case default.
fn is_named(field: &FieldDescriptorProto) -> bool {
    const IN_CAMEL_CASE: [&str; 3] = ["is_learner", "auth_revision", "perm_type"];
    IN_CAMEL_CASE.contains(&field.name()) || field.json_name() != camel(field.name())
}

/// Converts `raft_index` to `raftIndex`.
fn camel(snake: &str) -> String {
    let mut words = snake.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_uppercase() + &word[1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_field_names_match_etcd() {
        let called = |message: &str| {
            let found =
                for_responses().get_message_by_name(&format!("etcdserverpb.{message}")).unwrap();
            found.fields().map(|field| field.json_name().to_owned()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(called("ResponseHeader"), "cluster_id member_id revision raft_term");
        assert_eq!(called("AlarmMember"), "memberID alarm");
        assert_eq!(called("Member"), "ID name peerURLs clientURLs isLearner");
        assert_eq!(called("LeaseTimeToLiveResponse"), "header ID TTL grantedTTL keys");
        assert_eq!(called("DowngradeInfo"), "enabled targetVersion");
        assert!(called("StatusResponse").starts_with("header version dbSize leader raftIndex"));
    }
}
