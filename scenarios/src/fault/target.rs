//! Fault targets: a group of members, or a link between two groups.

use std::fmt;

use crate::kinds::Group;
use serde::{Deserialize, Serialize};

use crate::error::LoadError;
use crate::reader::{Located, Section};
use crate::settings::MEMBERS_MAX;

/// The target of a fault. It is resolved to running members when the fault fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Target {
    /// One group of members.
    Group(Group),
    /// The union of two groups: `["struck", "leader"]`.
    Both([Group; 2]),
    /// Traffic from one group to another. The members chosen for `from` are excluded from `to`, except that `to` is
    /// chosen first if `from` is `all`.
    Link(Link),
}

/// A one-way link: `{ from = "leader", to = "follower" }`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The senders.
    pub from: Group,
    /// The receivers.
    pub to: Group,
}

/// The kinds of faults that can target [`Group::PROXY`] and [`Group::CACHE`].
pub(crate) const CLIENT_FAULTS: [&str; 3] = ["kill", "pause", "isolate"];

/// Returns the name of every group that a scenario accepts.
pub(super) fn group_names() -> Vec<String> {
    let members = (1..=MEMBERS_MAX).map(|number| Group::Member(number).into());
    members
        .chain(Group::WORDS.map(String::from))
        .chain([Group::PROXY, Group::CACHE].map(String::from))
        .collect()
}

impl Target {
    /// Returns [`Group::PROXY`] or [`Group::CACHE`], if that is the target.
    pub fn client(self) -> Option<Group> {
        [Group::PROXY, Group::CACHE].into_iter().find(|it| self == Target::Group(*it))
    }

    /// Reads the key `target`, if present.
    pub(crate) fn read(section: &Section<'_>) -> Result<Option<Target>, LoadError> {
        if let Some(link) = section.link("target") {
            link.only(&["from", "to"])?;
            let end = |key| {
                let Some(word) = link.string(key)? else {
                    return Err(link
                        .complain(key, format!("`{key}` is missing in the link"))
                        .remedy("write `target = { from = \"leader\", to = \"follower\" }`")
                        .into());
                };
                group(&link, &word)
            };
            return Ok(Some(Target::Link(Link { from: end("from")?, to: end("to")? })));
        }
        if let Some(words) = section.pair("target")? {
            let [first, second] = words;
            let both = [group(section, &first)?, group(section, &second)?];
            return Ok(Some(Target::Both(both)));
        }
        let Some(word) = section.string("target")? else { return Ok(None) };
        group(section, &word).map(|group| Some(Target::Group(group)))
    }

    /// Returns a problem and its remedy if the target names a client process that a fault of this `kind` cannot hit.
    pub(crate) fn check_client(
        self,
        kind: &str,
        exists: impl Fn(Group) -> bool,
    ) -> Result<(), (String, &'static str)> {
        let Some(group) = self.groups().into_iter().find(|it| it.is_client()) else {
            return Ok(());
        };
        if self != Target::Group(group) {
            Err((
                format!("`{group}` cannot be part of a pair or a link"),
                "give it a fault of its own",
            ))
        } else if !CLIENT_FAULTS.contains(&kind) {
            Err((format!("`{kind}` cannot target `{group}`"), "use `kill`, `pause` or `isolate`"))
        } else if exists(group) {
            Ok(())
        } else {
            let remedy = match group {
                Group::PROXY => "raise `proxy_permille` in [traffic.calls]",
                _ => "raise `cache_clients` in [traffic]",
            };
            Err((format!("the target is `{group}`, but no such process runs"), remedy))
        }
    }

    /// Returns the groups that the target consists of.
    pub fn groups(self) -> Vec<Group> {
        match self {
            Target::Group(group) => vec![group],
            Target::Both(groups) => groups.into(),
            Target::Link(Link { from, to }) => vec![from, to],
        }
    }
}

fn group(section: &Section<'_>, word: &Located<&str>) -> Result<Group, LoadError> {
    let names = group_names();
    let words: Vec<&str> = names.iter().map(String::as_str).collect();
    word.value.parse().map_err(|_| section.unknown_word("target", word, &words))
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Group(group) => group.fmt(f),
            Target::Both([first, second]) => write!(f, "{first} and {second}"),
            Target::Link(link) => write!(f, "{}->{}", link.from, link.to),
        }
    }
}
