//! Checks each allowed or denied request against the auth policies that may have been in effect for it.
//!
//! Each [`Setting`] is treated as an independent register, so a request may be explained by a combination of values
//! that never existed at the same time. The checks can therefore miss a violation, but never report a false one.

use serde::{Deserialize, Serialize};

use super::{ALLOWED, AccessHistory, AccessViolation, Cases, DENIED};
use crate::display::time;

/// The bit of [`Setting::Permission`] that allows reads.
pub const READ: u32 = 1;
/// The bit of [`Setting::Permission`] that allows writes.
pub const WRITE: u32 = 2;
/// The value of [`Setting::Password`] while its user does not exist.
pub const NO_PASSWORD: u32 = u32::MAX;
/// The slot of locks and elections. The slots below it are adjacent, and the last of them has no upper end.
pub const LOCK_SLOT: u8 = 4;

/// Returns the `key` and `range_end` of a slot.
pub fn slot_range(slot: u8) -> [String; 2] {
    match LOCK_SLOT.saturating_sub(slot) {
        0 => ["!L/".to_owned(), "!L0".to_owned()],
        1 => [format!("!a/{slot}"), "\0".to_owned()],
        _ => [format!("!a/{slot}"), format!("!a/{}", slot + 1)],
    }
}

fn describe_slot(slot: u8) -> String {
    let [key, end] = slot_range(slot);
    format!("the keys {} {key}", if end == "\0" { "from" } else { "under" })
}

/// One variable of the auth policy. Each starts with the value 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "users, roles and slots are numbers")]
pub enum Setting {
    /// 1 if authentication is enabled.
    Enabled,
    /// The role's [`READ`] and [`WRITE`] bits for a slot.
    Permission { role: u8, slot: u8 },
    /// 1 if the user has the role.
    Role { user: u8, role: u8 },
    /// The user's password, identified by a number.
    Password { user: u8 },
}

impl Setting {
    /// Describes the setting with this value, as in `u1 has role r3`.
    pub fn describe(self, value: u32) -> String {
        match (self, value) {
            (Setting::Enabled, 0) => "authentication is off".to_owned(),
            (Setting::Enabled, _) => "authentication is on".to_owned(),
            (Setting::Permission { role, slot }, _) => {
                let verb =
                    ["not access", "only read", "only write", "read and write"][value as usize % 4];
                format!("role r{role} may {verb} {}", describe_slot(slot))
            }
            (Setting::Role { user, role }, 0) => format!("u{user} lacks role r{role}"),
            (Setting::Role { user, role }, _) => format!("u{user} has role r{role}"),
            (Setting::Password { user }, NO_PASSWORD) => format!("u{user} is deleted"),
            (Setting::Password { user }, _) => format!("u{user} has password {value}"),
        }
    }
}

/// A request to change a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The setting.
    pub setting: Setting,
    /// Its new value.
    pub value: u32,
    /// When the request was sent (ns).
    pub call_ns: u64,
    /// When it was acknowledged (ns). `None` if it may take effect at any later time, or never.
    pub return_ns: Option<u64>,
}

/// A permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Need {
    /// To read a slot.
    Read(u8),
    /// To write a slot.
    Write(u8),
    /// The role `root`, which no user of the workload has.
    Admin,
}

/// A request that was allowed or denied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// A description of the request, its user and its member, for violation messages.
    pub what: String,
    /// The user and the password (by number) that it logged in with; `None` without credentials.
    pub user: Option<(u8, u32)>,
    /// Whether it carried a signed token of etcd, which outlives its user and password for requests that
    /// need no permission.
    pub is_signed: bool,
    /// What the request needs according to etcd's documentation.
    pub needs: Vec<Need>,
    /// Whether it was allowed.
    pub is_allowed: bool,
    /// The earliest time (ns) whose policy may have been applied to the request. For a write or a linearizable read,
    /// this is the call time. Otherwise it is the last time at which the member was known to have caught up.
    pub since_ns: u64,
    /// When the response arrived (ns).
    pub return_ns: u64,
}

/// The auth policies that may have been in effect for one request.
struct Window<'h> {
    changes: &'h [Change],
    attempt: &'h Attempt,
}

impl Window<'_> {
    /// Returns the values that `setting` may have had: those sent before the response and not definitely overwritten.
    fn values(&self, setting: Setting) -> impl Iterator<Item = u32> {
        let Attempt { since_ns, return_ns, .. } = *self.attempt;
        let changes =
            self.changes.iter().filter(move |it| it.setting == setting && it.call_ns <= return_ns);
        let is_before = |change: &Change, at_ns| change.return_ns.is_some_and(|it| it < at_ns);
        let newest_ns =
            changes.clone().filter(|it| is_before(it, since_ns)).map(|it| it.call_ns).max();
        let current =
            changes.filter(move |it| !newest_ns.is_some_and(|at_ns| is_before(it, at_ns)));
        current.map(|change| change.value).chain(newest_ns.is_none().then_some(0))
    }

    /// Returns whether `setting` can have `bit` set or, if `always`, must have it set.
    fn has(&self, setting: Setting, bit: u32, always: bool) -> bool {
        let mut is_set = self.values(setting).map(|value| value & bit != 0);
        if always { is_set.all(|it| it) } else { is_set.any(|it| it) }
    }

    /// Returns whether `user` may have had the permission `need` or, if `always`, definitely had it.
    fn meets(&self, user: u8, need: Need, always: bool) -> bool {
        let (slot, bit) = match need {
            Need::Read(slot) => (slot, READ),
            Need::Write(slot) => (slot, WRITE),
            Need::Admin => return false,
        };
        self.changes.iter().any(|change| match change.setting {
            setting @ Setting::Role { user: holder, role } if holder == user => {
                self.has(setting, 1, always)
                    && self.has(Setting::Permission { role, slot }, bit, always)
            }
            _ => false,
        })
    }

    /// Returns the credential or permission that the request definitely lacked, if any.
    fn obstacle(&self) -> Option<&'static str> {
        if !self.has(Setting::Enabled, 1, true) {
            return None;
        }
        let Some((user, password)) = self.attempt.user else {
            return Some("credentials");
        };
        let is_irrevocable = self.attempt.is_signed && self.attempt.needs.is_empty();
        if !is_irrevocable
            && !self.values(Setting::Password { user }).any(|value| value == password)
        {
            return Some("the current password");
        }
        Some(match self.attempt.needs.iter().find(|need| !self.meets(user, **need, false))? {
            Need::Read(_) => "read permission",
            Need::Write(_) => "write permission",
            Need::Admin => "the role root",
        })
    }

    fn had_to_be_allowed(&self) -> bool {
        let is_entitled = |(user, password)| {
            self.values(Setting::Password { user }).all(|value| value == password)
                && self.attempt.needs.iter().all(|need| self.meets(user, *need, true))
        };
        !self.has(Setting::Enabled, 1, false) || self.attempt.user.is_some_and(is_entitled)
    }

    /// Returns the settings that decide the request.
    fn relevant(&self) -> Vec<Setting> {
        let Some((user, _)) = self.attempt.user else { return vec![Setting::Enabled] };
        let mut settings = vec![Setting::Password { user }];
        for &Change { setting, .. } in self.changes {
            let Setting::Role { user: holder, role } = setting else { continue };
            if holder != user || settings.contains(&setting) {
                continue;
            }
            settings.push(setting);
            for need in self.attempt.needs.iter().filter(|_| self.has(setting, 1, false)) {
                if let Need::Read(slot) | Need::Write(slot) = *need {
                    settings.push(Setting::Permission { role, slot });
                }
            }
        }
        settings.dedup();
        settings
    }

    fn describe(&self) -> String {
        let Attempt { what, since_ns, return_ns, .. } = self.attempt;
        let policy = self.relevant().into_iter().map(|setting| {
            let mut values: Vec<_> = self.values(setting).map(|it| setting.describe(it)).collect();
            values.dedup();
            values.join(" or ")
        });
        let policy = policy.collect::<Vec<_>>().join("; ");
        format!("{what}. The policy between {} and {}: {policy}", time(*since_ns), time(*return_ns))
    }
}

pub(super) fn cases(history: &AccessHistory) -> [Cases; 2] {
    let windows = |is_allowed| {
        let attempts = history.attempts.iter().filter(move |it| it.is_allowed == is_allowed);
        attempts.map(|attempt| Window { changes: &history.changes, attempt })
    };
    let allowed = windows(true).map(|window| {
        let reason = |it| format!("a request was allowed without {it}: {}", window.describe());
        AccessViolation::at(window.attempt.return_ns, window.obstacle().map(reason))
    });
    let denied = windows(false).map(|window| {
        let reason = || {
            format!(
                "a request was denied although its user had every permission: {}",
                window.describe()
            )
        };
        AccessViolation::at(window.attempt.return_ns, window.had_to_be_allowed().then(reason))
    });
    [(ALLOWED, allowed.collect()), (DENIED, denied.collect())]
}
