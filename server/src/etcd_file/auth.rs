//! Converts users and roles to and from the auth buckets of etcd's database.
//!
//! # Source
//! etcd `server/storage/schema/auth.go`, `auth_users.go` and `auth_roles.go`.

use bytes::Bytes;
use mettle_api::authpb;
use mettle_core::auth::{Policy, User};
use mettle_core::command::PasswordHash;
use prost::Message;

use crate::bolt::{File, ReadError, Source};

const SETTINGS: &str = "auth";
const USERS: &str = "authUsers";
const ROLES: &str = "authRoles";
const ENABLED: &[u8] = b"authEnabled";
const REVISION: &[u8] = b"authRevision";

/// A bucket's keys and values, in key order.
pub(super) type Items = Vec<(Vec<u8>, Vec<u8>)>;

/// Reads the policy. It is the default if the file has no auth buckets.
pub(super) fn read<S: Source>(file: &File<S>) -> Result<Policy, ReadError> {
    let mut policy = Policy::default();
    file.items(SETTINGS, &mut |key, value| {
        policy.is_enabled |= key == ENABLED && value == [1];
        if let (REVISION, Ok(revision)) = (key, value.try_into()) {
            policy.revision = u64::from_be_bytes(revision).max(1);
        }
        Ok(())
    })?;
    file.items(USERS, &mut |key, value| {
        let (name, user): (_, authpb::User) = decode("user", key, value)?;
        let has_password = !user.options.is_some_and(|options| options.no_password);
        let password = has_password.then_some(PasswordHash(user.password));
        policy.users.insert_mut(name, User::new(password, user.roles.into_iter().collect()));
        Ok(())
    })?;
    file.items(ROLES, &mut |key, value| {
        let (name, role): (_, authpb::Role) = decode("role", key, value)?;
        policy.roles.insert_mut(name, role.key_permission.into_iter().map(Into::into).collect());
        Ok(())
    })?;
    Ok(policy)
}

fn decode<M: Message + Default>(
    kind: &str,
    name: &[u8],
    value: &[u8],
) -> Result<(String, M), ReadError> {
    let refused = |why: String| {
        let remedy = "--drop-auth restores the keys without users and roles";
        ReadError::Refused(format!(
            "the {kind} {} cannot be decoded: {why}; {remedy}",
            name.escape_ascii()
        ))
    };
    let text = str::from_utf8(name).map_err(|error| refused(error.to_string()))?;
    Ok((text.to_owned(), M::decode(value).map_err(|error| refused(error.to_string()))?))
}

/// Returns the three buckets by name. Simple tokens are not part of a backup.
pub(super) fn buckets(policy: &Policy) -> [(&'static str, Items); 3] {
    let mut settings = Vec::new();
    if *policy != Policy::default() {
        settings.push((ENABLED.to_vec(), vec![u8::from(policy.is_enabled)]));
        settings.push((REVISION.to_vec(), policy.revision.to_be_bytes().to_vec()));
    }
    let users = policy.users.iter().map(|(name, user)| {
        let record = authpb::User {
            name: Bytes::from(name.clone()),
            password: user.password.clone().unwrap_or_default().0,
            roles: user.roles.iter().cloned().collect(),
            options: Some(authpb::UserAddOptions { no_password: user.password.is_none() }),
        };
        (name.clone().into_bytes(), record.encode_to_vec())
    });
    let roles = policy.roles.iter().map(|(name, permissions)| {
        let key_permission = permissions.iter().cloned().map(Into::into).collect();
        let record = authpb::Role { name: Bytes::from(name.clone()), key_permission };
        (name.clone().into_bytes(), record.encode_to_vec())
    });
    [(SETTINGS, settings), (USERS, users.collect()), (ROLES, roles.collect())]
}
