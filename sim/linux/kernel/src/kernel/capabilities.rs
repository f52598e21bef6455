//! The capabilities of a thread. They decide which ids and capabilities it may take, but no access.

use super::{Outcome, Sys, errno};
use crate::raw::Arg;

pub(super) const LAST_CAPABILITY: u32 = 40;
const ALL: u64 = (1 << (LAST_CAPABILITY + 1)) - 1;
pub(super) const SET_GID: u64 = 1 << 6;
pub(super) const SET_UID: u64 = 1 << 7;
const SET_CAPABILITIES: u64 = 1 << 8;
pub(super) const CHANGE_ROOT: u64 = 1 << 18;
/// The versions of `capget` and `capset`. The first has only 32 capabilities.
const VERSIONS: [u32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];

#[derive(Clone, Copy)]
pub(super) struct Capabilities {
    effective: u64,
    permitted: u64,
    inheritable: u64,
    bounding: u64,
    ambient: u64,
    secure_bits: i32,
    has_no_new_privileges: bool,
}

impl Capabilities {
    /// Root begins with all capabilities, and other users with none.
    pub(super) fn of(user: u32) -> Capabilities {
        let permitted = if user == 0 { ALL } else { 0 };
        Capabilities {
            effective: permitted,
            permitted,
            inheritable: 0,
            bounding: ALL,
            ambient: 0,
            secure_bits: 0,
            has_no_new_privileges: false,
        }
    }

    pub(super) fn has(self, capability: u64) -> bool {
        self.effective & capability != 0
    }

    /// Follows a change of the real, effective and saved user, by the rules of capabilities(7).
    pub(super) fn follow_users(&mut self, old: [u32; 3], new: [u32; 3]) {
        if self.secure_bits & libc::SECBIT_NO_SETUID_FIXUP != 0 {
            return;
        }
        if old.contains(&0) && !new.contains(&0) {
            self.ambient = 0;
            if self.secure_bits & libc::SECBIT_KEEP_CAPS == 0 {
                (self.permitted, self.effective) = (0, 0);
            }
        }
        match (old[1], new[1]) {
            (0, 1..) => self.effective = 0,
            (1.., 0) => self.effective = self.permitted,
            _ => {}
        }
    }

    /// Follows an `exec`. No file has capabilities of its own.
    pub(super) fn follow_exec(&mut self, [real, effective, _]: [u32; 3]) {
        let is_root = |user| user == 0 && self.secure_bits & libc::SECBIT_NOROOT == 0;
        let granted =
            if is_root(real) || is_root(effective) { self.bounding | self.inheritable } else { 0 };
        let limit = if self.has_no_new_privileges { self.permitted } else { ALL };
        self.permitted = granted & limit | self.ambient;
        self.effective = if is_root(effective) { self.permitted } else { self.ambient };
        self.secure_bits &= !libc::SECBIT_KEEP_CAPS;
    }

    /// Returns their lines in `/proc/PID/status`.
    pub(super) fn status(self) -> String {
        let sets = [
            ("Inh", self.inheritable),
            ("Prm", self.permitted),
            ("Eff", self.effective),
            ("Bnd", self.bounding),
            ("Amb", self.ambient),
        ];
        sets.map(|(name, set)| format!("Cap{name}:\t{set:016x}")).join("\n")
    }

    fn control_ambient(&mut self, command: i32, capability: Option<u64>) -> Outcome {
        match (command, capability) {
            (libc::PR_CAP_AMBIENT_CLEAR_ALL, _) => self.ambient = 0,
            (libc::PR_CAP_AMBIENT_IS_SET, Some(bit)) => return Ok((self.ambient & bit != 0).into()),
            (libc::PR_CAP_AMBIENT_RAISE, Some(bit))
                if self.permitted & self.inheritable & bit == 0 =>
            {
                return errno(libc::EPERM);
            }
            (libc::PR_CAP_AMBIENT_RAISE, Some(bit)) => self.ambient |= bit,
            (libc::PR_CAP_AMBIENT_LOWER, Some(bit)) => self.ambient &= !bit,
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }
}

fn bit(capability: Arg) -> Option<u64> {
    (capability.size() <= LAST_CAPABILITY as usize).then(|| 1 << capability.size())
}

/// Returns how many words of each set the caller's version has.
fn words_in(header: Arg) -> Outcome<usize> {
    let version = header.read::<u32>()?;
    if !VERSIONS.contains(&version) {
        header.write(VERSIONS[2])?;
        return errno(libc::EINVAL);
    }
    Ok(if version == VERSIONS[0] { 1 } else { 2 })
}

impl Sys<'_> {
    fn capabilities(&mut self) -> &mut Capabilities {
        &mut self.thread().attributes.credentials.capabilities
    }

    pub(super) fn capget(&mut self, header: Arg, data: Arg) -> Outcome {
        let words = words_in(header);
        if data == Arg::NULL {
            return Ok(0);
        }
        let own = self.attributes_of(header.at::<u32>(1).read::<i32>()?)?.credentials.capabilities;
        for word in 0..words? {
            for (index, set) in
                [own.effective, own.permitted, own.inheritable].into_iter().enumerate()
            {
                data.at::<u32>(3 * word + index).write((set >> (32 * word)) as u32)?;
            }
        }
        Ok(0)
    }

    pub(super) fn capset(&mut self, header: Arg, data: Arg) -> Outcome {
        let mut sets = [0; 3];
        for word in 0..words_in(header)? {
            for (index, set) in sets.iter_mut().enumerate() {
                *set |=
                    u64::from(data.at::<u32>(3 * word + index).read::<u32>()?) << (32 * word) & ALL;
            }
        }
        let [effective, permitted, inheritable] = sets;
        let is_own =
            [0, self.thread().tid].contains(&(header.at::<u32>(1).read::<u32>()? as usize));
        let own = self.capabilities();
        let source =
            if own.has(SET_CAPABILITIES) { own.bounding } else { own.bounding & own.permitted };
        let excess = permitted & !own.permitted
            | effective & !permitted
            | inheritable & !(own.inheritable | source);
        if excess != 0 || !is_own {
            return errno(libc::EPERM);
        }
        let ambient = own.ambient & permitted & inheritable;
        *own = Capabilities { effective, permitted, inheritable, ambient, ..*own };
        Ok(0)
    }

    /// Serves an option of `prctl` about capabilities, or returns `None` for any other.
    pub(super) fn capability_control(
        &mut self,
        option: i32,
        first: Arg,
        second: Arg,
    ) -> Option<Outcome> {
        let own = self.capabilities();
        match (option, bit(first)) {
            (libc::PR_CAPBSET_DROP | libc::PR_SET_SECUREBITS, _) if !own.has(SET_CAPABILITIES) => {
                return Some(errno(libc::EPERM));
            }
            (libc::PR_CAPBSET_READ, Some(bit)) => {
                return Some(Ok((own.bounding & bit != 0).into()));
            }
            (libc::PR_CAPBSET_DROP, Some(bit)) => own.bounding &= !bit,
            (libc::PR_CAP_AMBIENT, _) => {
                return Some(own.control_ambient(first.int(), bit(second)));
            }
            (libc::PR_GET_KEEPCAPS, _) => {
                return Some(Ok((own.secure_bits & libc::SECBIT_KEEP_CAPS != 0).into()));
            }
            (libc::PR_SET_KEEPCAPS, _) if first.size() <= 1 => {
                own.secure_bits = own.secure_bits & !libc::SECBIT_KEEP_CAPS
                    | (libc::SECBIT_KEEP_CAPS * first.int());
            }
            (libc::PR_GET_SECUREBITS, _) => return Some(Ok(own.secure_bits as usize)),
            (libc::PR_SET_SECUREBITS, _) => own.secure_bits = first.int(),
            (libc::PR_GET_NO_NEW_PRIVS, _) => return Some(Ok(own.has_no_new_privileges.into())),
            (libc::PR_SET_NO_NEW_PRIVS, _) if first.size() == 1 => own.has_no_new_privileges = true,
            _ => return None,
        }
        Some(Ok(0))
    }
}
