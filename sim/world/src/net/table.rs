//! The connection table. It is a vector indexed by number, because every read and write does about a dozen lookups.

use super::connection::Connection;

/// The open connections. Numbers start at 1 and are never reused.
#[derive(Debug, Default)]
pub(super) struct Connections(Vec<Option<Box<Connection>>>);

impl Connections {
    /// Adds a connection and returns its number.
    pub(super) fn add(&mut self, connection: Connection) -> u64 {
        self.0.push(Some(Box::new(connection)));
        self.0.len() as u64
    }

    pub(super) fn get(&self, number: u64) -> Option<&Connection> {
        self.0.get(number as usize - 1)?.as_deref()
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut Connection> {
        self.0.get_mut(number as usize - 1)?.as_deref_mut()
    }

    pub(super) fn forget(&mut self, number: u64) {
        self.0[number as usize - 1] = None;
    }

    /// Iterates over the open connections in ascending order of number.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &Connection)> {
        (1..).zip(&self.0).filter_map(|(number, place)| Some((number, place.as_deref()?)))
    }
}
