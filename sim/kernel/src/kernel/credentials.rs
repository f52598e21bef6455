//! The user and group ids of a thread. They decide who owns a new file, and which ids it may take, but no access.

use super::{Outcome, Sys, errno};
use crate::raw::{Arg, Call};

const USER: usize = 0;
const GROUP: usize = 1;
/// Maximum number of supplementary groups, as on Linux.
const GROUPS_MAX: usize = 65_536;

/// The real, effective and saved ids of the user, and then those of the group.
#[derive(Clone, Copy, Default)]
pub(super) struct Credentials([[u32; 3]; 2]);

impl Credentials {
    pub(super) fn of(user: u32) -> Credentials {
        Credentials([[user; 3]; 2])
    }

    /// Returns the effective user and group.
    pub(super) fn effective(self) -> [u32; 2] {
        self.0.map(|[_, id, _]| id)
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
        let id = |kind: usize, index: usize| Ok(self.credentials().0[kind][index] as usize);
        Some(match number {
            libc::SYS_getuid => id(USER, 0),
            libc::SYS_geteuid => id(USER, 1),
            libc::SYS_getgid => id(GROUP, 0),
            libc::SYS_getegid => id(GROUP, 1),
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
            _ => return None,
        })
    }

    fn write_ids(&self, kind: usize, places: [Arg; 3]) -> Outcome {
        places.into_iter().zip(self.credentials().0[kind]).try_for_each(|(at, id)| at.write(id))?;
        Ok(0)
    }

    fn set_ids(&mut self, kind: usize, wanted: [Option<u32>; 3]) -> Outcome {
        let is_root = self.user() == 0;
        let ids = &mut self.thread().attributes.credentials.0[kind];
        if !is_root && wanted.iter().flatten().any(|id| !ids.contains(id)) {
            return errno(libc::EPERM);
        }
        *ids = std::array::from_fn(|index| wanted[index].unwrap_or(ids[index]));
        Ok(0)
    }

    fn set_id(&mut self, kind: usize, id: Arg) -> Outcome {
        match given(id) {
            None => errno(libc::EINVAL),
            id if self.user() == 0 => self.set_ids(kind, [id; 3]),
            id => self.set_ids(kind, [None, id, None]),
        }
    }

    fn set_two_ids(&mut self, kind: usize, [real, effective]: [Option<u32>; 2]) -> Outcome {
        let old = self.credentials().0[kind];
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
        if self.user() != 0 {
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

    /// Root has all capabilities, and other users none.
    fn capget(&self, header: Arg, data: Arg) -> Outcome {
        const VERSIONS: [u32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];
        let Some(version) = VERSIONS.iter().position(|it| header.read::<u32>().ok() == Some(*it))
        else {
            header.write(VERSIONS[2])?;
            return if data == Arg::NULL { Ok(0) } else { errno(libc::EINVAL) };
        };
        let sets = if self.user() == 0 { [u32::MAX, u32::MAX, 0, 0x1ff, 0x1ff, 0] } else { [0; 6] };
        if data != Arg::NULL {
            let bytes = sets.map(u32::to_ne_bytes);
            data.write_bytes(bytes[..if version == 0 { 3 } else { 6 }].as_flattened())?;
        }
        Ok(0)
    }
}
