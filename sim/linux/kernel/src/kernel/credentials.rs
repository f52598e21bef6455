//! The user and group ids of a thread. They decide who owns a new file, and which ids it may take, but no access.

use super::capabilities::{Capabilities, SET_GID, SET_UID};
use super::{Outcome, Sys, errno};
use crate::raw::{Arg, Call};

const USER: usize = 0;
const GROUP: usize = 1;
/// Maximum number of supplementary groups, as on Linux.
const GROUPS_MAX: usize = 65_536;

#[derive(Clone, Copy)]
pub(super) struct Credentials {
    /// The real, effective and saved ids of the user, and then those of the group.
    ids: [[u32; 3]; 2],
    pub(super) capabilities: Capabilities,
}

impl Default for Credentials {
    fn default() -> Credentials {
        Credentials::of([0, 0])
    }
}

impl Credentials {
    pub(super) fn of([user, group]: [u32; 2]) -> Credentials {
        Credentials { ids: [[user; 3], [group; 3]], capabilities: Capabilities::of(user) }
    }

    /// Returns the effective user and group.
    pub(super) fn effective(self) -> [u32; 2] {
        self.ids.map(|[_, id, _]| id)
    }

    pub(super) fn real_user(self) -> u32 {
        self.ids[USER][0]
    }

    pub(super) fn follow_exec(&mut self) {
        self.capabilities.follow_exec(self.ids[USER]);
    }

    /// Returns whether it may take any user, or any group.
    fn may_set(self, kind: usize) -> bool {
        self.capabilities.has([SET_UID, SET_GID][kind])
    }
}

/// Reads an id that -1 leaves unchanged.
fn given(id: Arg) -> Option<u32> {
    (id.int() != -1).then_some(id.int() as u32)
}

impl Sys<'_> {
    pub(super) fn credentials(&self) -> Credentials {
        self.threads[&self.me].attributes.credentials
    }

    /// Returns the effective user id.
    pub fn user(&self) -> u32 {
        self.credentials().effective()[USER]
    }

    /// Serves a call about users, or returns `None` for any other.
    pub(super) fn credentials_call(
        &mut self,
        Call { number, args: [a, b, c, ..] }: Call,
    ) -> Option<Outcome> {
        let id = |kind: usize, index: usize| Ok(self.credentials().ids[kind][index] as usize);
        Some(match number {
            libc::SYS_getuid => id(USER, 0),
            // A new file always gets the effective ids, which is what callers of `setfsuid` set.
            libc::SYS_geteuid | libc::SYS_setfsuid => id(USER, 1),
            libc::SYS_getgid => id(GROUP, 0),
            libc::SYS_getegid | libc::SYS_setfsgid => id(GROUP, 1),
            libc::SYS_getresuid => self.write_ids(USER, [a, b, c]),
            libc::SYS_getresgid => self.write_ids(GROUP, [a, b, c]),
            libc::SYS_setuid => self.set_id(USER, a),
            libc::SYS_setgid => self.set_id(GROUP, a),
            libc::SYS_setreuid => self.set_two_ids(USER, [a, b].map(given)),
            libc::SYS_setregid => self.set_two_ids(GROUP, [a, b].map(given)),
            libc::SYS_setresuid => self.set_ids(USER, [a, b, c].map(given)),
            libc::SYS_setresgid => self.set_ids(GROUP, [a, b, c].map(given)),
            libc::SYS_getgroups => self.getgroups(a.int(), b),
            libc::SYS_setgroups => self.setgroups(a.int() as usize, b),
            libc::SYS_capget => self.capget(a, b),
            libc::SYS_capset => self.capset(a, b),
            _ => return None,
        })
    }

    fn write_ids(&self, kind: usize, places: [Arg; 3]) -> Outcome {
        places
            .into_iter()
            .zip(self.credentials().ids[kind])
            .try_for_each(|(at, id)| at.write(id))?;
        Ok(0)
    }

    fn set_ids(&mut self, kind: usize, wanted: [Option<u32>; 3]) -> Outcome {
        let credentials = &mut self.thread().attributes.credentials;
        let old = credentials.ids[kind];
        if !credentials.may_set(kind) && wanted.iter().flatten().any(|id| !old.contains(id)) {
            return errno(libc::EPERM);
        }
        credentials.ids[kind] = std::array::from_fn(|index| wanted[index].unwrap_or(old[index]));
        if kind == USER {
            credentials.capabilities.follow_users(old, credentials.ids[USER]);
        }
        Ok(0)
    }

    fn set_id(&mut self, kind: usize, id: Arg) -> Outcome {
        match given(id) {
            None => errno(libc::EINVAL),
            id if self.credentials().may_set(kind) => self.set_ids(kind, [id; 3]),
            id => self.set_ids(kind, [None, id, None]),
        }
    }

    fn set_two_ids(&mut self, kind: usize, [real, effective]: [Option<u32>; 2]) -> Outcome {
        let old = self.credentials().ids[kind];
        let saves = real.is_some() || effective.is_some_and(|id| id != old[0]);
        self.set_ids(kind, [real, effective, saves.then_some(effective.unwrap_or(old[1]))])
    }

    fn getgroups(&self, room: i32, list: Arg) -> Outcome {
        let groups = &self.process().attributes.groups;
        if room != 0 {
            if room < (groups.len() / size_of::<u32>()) as i32 {
                return errno(libc::EINVAL);
            }
            list.write_bytes(groups)?;
        }
        Ok(groups.len() / size_of::<u32>())
    }

    fn setgroups(&mut self, count: usize, list: Arg) -> Outcome {
        if !self.credentials().may_set(GROUP) {
            return errno(libc::EPERM);
        }
        if count > GROUPS_MAX {
            return errno(libc::EINVAL);
        }
        let mut groups = Vec::new();
        list.read_into(count * size_of::<u32>(), &mut groups)?;
        self.process_mut().attributes.groups = groups;
        Ok(0)
    }
}
