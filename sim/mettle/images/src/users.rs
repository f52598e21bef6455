//! Reads the users and groups of an image.

use std::io;

use mettle_scenarios::system::{Account, Image};

use crate::tree::Tree;

/// The most that is read of `/etc/passwd` or `/etc/group`, in bytes.
const BYTES_MAX: u64 = 1 << 20;

/// Returns the fields of each line. A file that is missing has none.
fn entries(tree: &Tree, path: &str) -> Vec<Vec<String>> {
    let bytes = tree.read(path.as_ref(), BYTES_MAX).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.lines().map(|line| line.split(':').map(str::to_owned).collect()).collect()
}

pub(crate) fn accounts(tree: &Tree) -> Vec<Account> {
    let account = |fields: Vec<String>| {
        Some(Account {
            user: fields.get(2)?.parse().ok()?,
            group: fields.get(3)?.parse().ok()?,
            home: fields.get(5).cloned().unwrap_or_default(),
            name: fields.into_iter().next()?,
        })
    };
    entries(tree, "/etc/passwd").into_iter().filter_map(account).collect()
}

/// Returns the ids in `USER` or `USER:GROUP`, each of which is a number or a name of the image.
pub fn ids(image: &Image, text: &str) -> io::Result<(u32, Option<u32>)> {
    let (user, group) = text.split_once(':').unwrap_or((text, ""));
    let id = |name: &str, file: &str, found: Option<u32>| match name {
        "" | "root" => Ok(0),
        _ => (name.parse().ok().or(found))
            .ok_or_else(|| io::Error::other(format!("the image's {file} has no {name:?}"))),
    };
    let account = image.accounts.iter().find(|account| account.name == user);
    let of_group = || {
        let groups = entries(&Tree::new(image.root.clone()), "/etc/group");
        let found = groups.iter().find(|fields| fields[0] == group);
        id(group, "/etc/group", found.and_then(|fields| fields.get(2)?.parse().ok()))
    };
    let user = id(user, "/etc/passwd", account.map(|account| account.user))?;
    Ok((user, (!group.is_empty()).then(of_group).transpose()?))
}
