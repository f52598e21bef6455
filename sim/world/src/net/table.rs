//! The connections by their numbers: each read and each write looks one up a dozen times.

use super::connection::Connection;

/// The connections that are not yet forgotten. Numbers count from 1, and none is given twice.
#[derive(Debug, Default)]
pub(super) struct Connections(Vec<Option<Box<Connection>>>);

impl Connections {
    /// Adds a connection; answers its number.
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

    /// All of them, by ascending numbers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &Connection)> {
        (1..).zip(&self.0).filter_map(|(number, place)| Some((number, place.as_deref()?)))
    }
}
