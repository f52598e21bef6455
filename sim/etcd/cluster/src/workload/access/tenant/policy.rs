//! A sequential model of the tenant's users and roles, written from etcd's documented rules.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::model::Span;

use crate::generator::access::tenant::{Edit, End, Keys, Mode, POINTS, ROOT_ROLE};

pub(super) const NO_USER: &str = "etcdserver: user name not found";
pub(super) const NO_ROLE: &str = "etcdserver: role name not found";
pub(super) const INVALID: &str = "etcdserver: invalid auth management";

pub(super) fn point(prefix: &str, index: u8) -> String {
    format!("{prefix}{}", POINTS[usize::from(index) % POINTS.len()])
}

pub(super) fn span(prefix: &str, Keys(from, end): Keys) -> Span {
    let range_end = match end {
        End::Single => String::new(),
        End::Before(to) => point(prefix, to),
        End::Unbounded => "\0".to_owned(),
    };
    Span { key: point(prefix, from).into(), range_end: range_end.into() }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Password {
    Version(u8),
    /// No password matches.
    Cleared,
    /// The user was created without one, and can never get one.
    Absent,
}

#[derive(Clone, Debug)]
pub(super) struct User {
    pub(super) password: Password,
    pub(super) roles: BTreeSet<u8>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Policy {
    /// What the keys and the names begin with.
    pub(super) prefix: String,
    pub(super) users: BTreeMap<u8, User>,
    pub(super) roles: BTreeMap<u8, BTreeMap<Span, (Keys, Mode)>>,
}

impl Policy {
    /// Applies a change. Returns whether it advances the auth revision, or else its error.
    pub(super) fn apply(&mut self, edit: Edit, user: u8, role: u8) -> Result<bool, &'static str> {
        let (held, granted) =
            (self.users.get_mut(&user).ok_or(NO_USER), self.roles.get_mut(&role).ok_or(NO_ROLE));
        let password = match edit {
            Edit::AddUserWithoutPassword => Password::Absent,
            Edit::ClearPassword => Password::Cleared,
            Edit::SetPassword(version) => Password::Version(version),
            _ => Password::Version(0),
        };
        match edit {
            Edit::AddUser | Edit::AddUserWithoutPassword => {
                held.err().ok_or("etcdserver: user name already exists")?;
                self.users.insert(user, User { password, roles: BTreeSet::new() });
            }
            Edit::DeleteUser => drop(self.users.remove(&user).ok_or(NO_USER)?),
            Edit::SetPassword(_) | Edit::SetHash | Edit::ClearPassword => {
                let held = held?;
                if held.password != Password::Absent {
                    held.password = password;
                }
            }
            Edit::GrantRole => {
                let (held, exists) = (held?, granted.is_ok() || role == ROOT_ROLE);
                return exists.then(|| held.roles.insert(role)).ok_or(NO_ROLE);
            }
            Edit::RevokeRole => {
                held?.roles.take(&role).ok_or("etcdserver: role is not granted to the user")?;
            }
            Edit::AddRole => {
                granted.err().ok_or("etcdserver: role name already exists")?;
                self.roles.insert(role, BTreeMap::new());
            }
            Edit::DeleteRole => {
                self.roles.remove(&role).ok_or(NO_ROLE)?;
                self.users.values_mut().for_each(|it| it.roles.retain(|it| *it != role));
            }
            Edit::Grant(keys, mode) => {
                let range = span(&self.prefix, keys);
                if !range.contains(&range.key) {
                    return Err(INVALID);
                }
                granted?.insert(range, (keys, mode));
            }
            Edit::Revoke(keys) => {
                let removed = granted?.remove(&span(&self.prefix, keys));
                removed.ok_or("etcdserver: permission is not granted to the role")?;
            }
        }
        Ok(true)
    }

    fn roles_of(&self, user: Option<u8>) -> impl Iterator<Item = &u8> {
        user.and_then(|it| self.users.get(&it)).into_iter().flat_map(|it| &it.roles)
    }

    /// Returns whether the user has this role, or `root`.
    pub(super) fn holds(&self, user: Option<u8>, role: u8) -> bool {
        self.roles_of(user).any(|it| [role, ROOT_ROLE].contains(it))
    }

    /// Returns whether the user may access a whole range. An empty one needs its start key.
    ///
    /// Permissions begin and end only at a point or right after one, so those keys stand for all others.
    pub(super) fn allows(&self, user: Option<u8>, mode: Mode, range: &Span) -> bool {
        if mode == Mode::Both {
            return self.allows(user, Mode::Read, range) && self.allows(user, Mode::Write, range);
        }
        let is_granted = |key: &[u8]| {
            let mut all = self.roles_of(user).filter_map(|it| self.roles.get(it)).flatten();
            all.any(|(range, (_, it))| [mode, Mode::Both].contains(it) && range.contains(key))
        };
        let bounds =
            POINTS.iter().flat_map(|it| ["", "\0"].map(|end| [&self.prefix, *it, end].concat()));
        let mut inner = bounds.filter(|it| range.contains(it.as_bytes()));
        self.holds(user, ROOT_ROLE)
            || is_granted(&range.key) && inner.all(|it| is_granted(it.as_bytes()))
    }

    /// Returns the widest range that the user may access from each point.
    pub(super) fn widest(&self, user: Option<u8>, mode: Mode) -> Vec<Span> {
        let count = POINTS.len() as u8;
        let widest = |from| {
            let bounded = (from + 1..count).rev().map(End::Before);
            let ends = [End::Unbounded].into_iter().chain(bounded).chain([End::Single]);
            ends.map(|end| span(&self.prefix, Keys(from, end)))
                .find(|it| self.allows(user, mode, it))
        };
        (0..count).filter_map(widest).collect()
    }

    pub(super) fn describe_edit(&self, edit: Edit) -> String {
        let range = |keys| span(&self.prefix, keys);
        match edit {
            Edit::AddUser => "UserAdd".to_owned(),
            Edit::AddUserWithoutPassword => "UserAdd without a password".to_owned(),
            Edit::DeleteUser => "UserDelete".to_owned(),
            Edit::SetPassword(number) => format!("UserChangePassword to password {number}"),
            Edit::SetHash => "UserChangePassword to a hash".to_owned(),
            Edit::ClearPassword => "UserChangePassword to none".to_owned(),
            Edit::GrantRole => "UserGrantRole".to_owned(),
            Edit::RevokeRole => "UserRevokeRole".to_owned(),
            Edit::AddRole => "RoleAdd".to_owned(),
            Edit::DeleteRole => "RoleDelete".to_owned(),
            Edit::Grant(keys, mode) => {
                format!("RoleGrantPermission to {} {}", mode_name(mode), range(keys))
            }
            Edit::Revoke(keys) => format!("RoleRevokePermission of {}", range(keys)),
        }
    }

    pub(super) fn describe(&self, user: Option<u8>) -> String {
        let role = |role: &u8| {
            let Some(granted) = self.roles.get(role) else { return "root".to_owned() };
            let all: Vec<_> = granted
                .iter()
                .map(|(range, (_, it))| format!("{} {range}", mode_name(*it)))
                .collect();
            format!("r{role} ({})", all.join(", "))
        };
        format!("Its roles: [{}]", self.roles_of(user).map(role).collect::<Vec<_>>().join("; "))
    }
}

fn mode_name(mode: Mode) -> &'static str {
    match mode {
        Mode::Read => "read",
        Mode::Write => "write",
        Mode::Both => "read and write",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(grants: &[(Keys, Mode)]) -> Policy {
        let mut policy = Policy::default();
        let grants = grants.iter().map(|(keys, mode)| Edit::Grant(*keys, *mode));
        for edit in [Edit::AddUser, Edit::AddRole, Edit::GrantRole].into_iter().chain(grants) {
            assert_eq!(policy.apply(edit, 0, 0), Ok(true));
        }
        policy
    }

    #[test]
    fn adjacent_and_nested_permissions_add_up_and_gaps_do_not() {
        let policy = policy(&[
            (Keys(0, End::Single), Mode::Read),
            (Keys(1, End::Before(5)), Mode::Both),
            (Keys(2, End::Before(3)), Mode::Read),
            (Keys(5, End::Single), Mode::Read),
            (Keys(6, End::Unbounded), Mode::Read),
        ]);
        let allows = |mode, from, end| policy.allows(Some(0), mode, &span("", Keys(from, end)));
        assert!(allows(Mode::Read, 0, End::Before(5)) && allows(Mode::Read, 7, End::Unbounded));
        assert!(!allows(Mode::Both, 0, End::Before(5)) && !allows(Mode::Read, 5, End::Before(6)));
        assert!(allows(Mode::Write, 3, End::Before(0)) && !allows(Mode::Write, 5, End::Before(3)));
    }

    #[test]
    fn a_new_role_does_not_inherit_the_holders_of_its_name() {
        let mut policy = policy(&[]);
        assert_eq!(policy.apply(Edit::GrantRole, 0, 0), Ok(false));
        assert_eq!(policy.apply(Edit::DeleteRole, 0, 0), Ok(true));
        assert_eq!(policy.apply(Edit::GrantRole, 0, 0), Err(NO_ROLE));
        assert_eq!(policy.apply(Edit::AddRole, 0, 0), Ok(true));
        assert!(!policy.holds(Some(0), 0));
    }
}
