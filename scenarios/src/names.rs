//! Lets the faults of a scenario name a test's roles and actions.
//!
//! Those names are replaced before the scenario is read: an action by the kind [`ACTION`] with its index, and a role by
//! one of its nodes. The planner then draws the node of each [`RoleTarget`].

use crate::kinds::Group;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The kind of fault that stands for each of a test's actions.
pub const ACTION: &str = "action";

/// The names that a test adds to those of a scenario.
#[derive(Clone, Debug, Default)]
pub struct Names {
    /// Each role, with its first and its last node.
    roles: Vec<(String, [Group; 2])>,
    /// Each action, with its index as TOML and its default target.
    actions: Vec<(String, String, Group)>,
}

/// A part of a fault's target that names a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleTarget {
    /// The index of the `[[fault]]`.
    pub rule: usize,
    /// 0 for that fault itself, and then its steps.
    pub step: usize,
    /// 1 for the second of a pair and the receiver of a link, and otherwise 0.
    pub part: usize,
    /// The role.
    pub role: String,
}

impl Names {
    /// Adds the next node. A role with the name of a built-in target cannot be one.
    pub fn add_node(&mut self, role: &str, number: u32) {
        let node = Group::Member(number);
        match self.roles.iter_mut().find(|(name, _)| name == role) {
            Some((_, [_, last])) => *last = node,
            None if role.parse::<Group>().is_err() => self.roles.push((role.to_owned(), [node; 2])),
            None => {}
        }
    }

    /// Adds the next action.
    pub fn add_action(&mut self, name: &str, target: Group) {
        self.actions.push((name.to_owned(), self.actions.len().to_string(), target));
    }

    pub(crate) fn replace<'a>(&'a self, root: &mut DeTable<'a>) -> Vec<RoleTarget> {
        let mut targets = Vec::new();
        for (rule, fault) in tables(root, "fault").enumerate() {
            let mut parts = vec![self.replace_in(fault)];
            parts.extend(tables(fault, "then").map(|step| self.replace_in(step)));
            for (step, parts) in parts.into_iter().enumerate() {
                targets.extend(parts.into_iter().map(|(part, role)| RoleTarget {
                    rule,
                    step,
                    part,
                    role,
                }));
            }
        }
        targets
    }

    /// Returns the parts of the target that were roles.
    fn replace_in<'a>(&'a self, fault: &mut DeTable<'a>) -> Vec<(usize, String)> {
        if let Some(kind) = fault.get_mut("kind")
            && let Some((_, index, target)) =
                self.actions.iter().find(|(name, ..)| kind.get_ref().as_str() == Some(name))
        {
            *kind.get_mut() = DeValue::String(ACTION.into());
            let span = kind.span();
            let key = |key: &'static str| Spanned::new(span.clone(), key.into());
            let index = DeValue::parse(index).expect("it is a number").into_inner();
            fault.insert(key("index"), Spanned::new(span.clone(), index));
            let target = DeValue::String(target.to_string().into());
            fault.entry(key("target")).or_insert(Spanned::new(span.clone(), target));
        }
        let parts: Vec<(usize, &mut DeValue<'_>)> =
            match fault.get_mut("target").map(Spanned::get_mut) {
                Some(DeValue::Array(pair)) => {
                    pair.iter_mut().map(Spanned::get_mut).enumerate().take(2).collect()
                }
                Some(DeValue::Table(link)) => link
                    .iter_mut()
                    .map(|(key, end)| (usize::from(key.get_ref() == "to"), end.get_mut()))
                    .collect(),
                single => single.into_iter().enumerate().collect(),
            };
        let replace = |(part, word): (usize, &mut DeValue<'_>)| {
            let (role, nodes) = self.roles.iter().find(|(role, _)| word.as_str() == Some(role))?;
            // The two parts must differ.
            *word = DeValue::String(nodes[part].to_string().into());
            Some((part, role.clone()))
        };
        parts.into_iter().filter_map(replace).collect()
    }
}

fn tables<'t, 'a>(
    table: &'t mut DeTable<'a>,
    key: &str,
) -> impl Iterator<Item = &'t mut DeTable<'a>> {
    let list = table.get_mut(key).and_then(|list| match list.get_mut() {
        DeValue::Array(list) => Some(list.iter_mut()),
        _ => None,
    });
    list.into_iter().flatten().filter_map(|item| match item.get_mut() {
        DeValue::Table(table) => Some(table),
        _ => None,
    })
}
