//! What fields are called in JSON: as etcd's protos call them.
//!
//! Our protos name fields in the way of Rust, and say with `json_name` where etcd has another name.

use prost::Message as _;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorSet};

/// Descriptors for requests: a field may also be called as JSON's habit is (`rangeEnd`).
pub(super) fn asked() -> DescriptorPool {
    DescriptorPool::decode(mettle_api::DESCRIPTORS).expect("the protos were compiled")
}

/// Descriptors for answers.
pub(super) fn told() -> DescriptorPool {
    let mut set =
        FileDescriptorSet::decode(mettle_api::DESCRIPTORS).expect("the protos were compiled");
    for message in set.file.iter_mut().flat_map(|file| &mut file.message_type) {
        let is_in_camel_case = ["StatusResponse", "DowngradeInfo"].contains(&message.name());
        for field in &mut message.field {
            if !is_in_camel_case && !is_named(field) {
                field.json_name = field.name.clone();
            }
        }
    }
    DescriptorPool::from_file_descriptor_set(set).expect("the protos were compiled")
}

/// Whether the name in JSON is etcd's own, and not JSON's habit.
fn is_named(field: &FieldDescriptorProto) -> bool {
    field.name() == "is_learner" || field.json_name() != camel(field.name())
}

/// `raft_index` as `raftIndex`.
fn camel(snake: &str) -> String {
    let mut words = snake.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_uppercase() + &word[1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_called_as_in_the_protos_of_etcd() {
        let called = |message: &str| {
            let found = told().get_message_by_name(&format!("etcdserverpb.{message}")).unwrap();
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
