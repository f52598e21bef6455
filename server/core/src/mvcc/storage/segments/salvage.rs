//! Reads the records of a damaged file. Only one superblock copy and the manifest have to be intact.
//!
//! A record's revision is stored in its outline only. Where the outlines are damaged, candidate revisions are tried
//! against the record's checksum, which covers the revision.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::lease_log::LeaseLog;
use super::manifest::{Manifest, Superblock};
use super::segment::Location;
use super::tables::LiveRecords;
use crate::mvcc::StoreError;
use crate::mvcc::record::{Outline, Record, Revision};
use crate::platform::StateFile;

/// The maximum number of revisions tried for a record without an outline. Compaction leaves gaps between revisions.
const GUESSES_MAX: usize = 1024;

/// The salvage result for one record or a range of records.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Found<'a> {
    /// A sealed record with a valid checksum.
    Intact(Revision, &'a [u8]),
    /// The verified outline of a damaged record.
    Damaged(Outline<'a>),
    /// An inclusive range of lost records, whose keys are unknown too.
    Lost { first: Revision, last: Revision },
}

type Visit<'a> = dyn FnMut(Found<'_>) -> Result<(), StoreError> + 'a;

/// A possibly damaged file with an intact manifest.
pub(crate) struct DamagedFile {
    file: Box<dyn StateFile>,
    manifest: Manifest,
    leases: LeaseLog,
}

impl DamagedFile {
    pub(crate) fn open(file: Box<dyn StateFile>) -> Result<DamagedFile, StoreError> {
        let (manifest, leases) = Superblock::newest(&*file)?.manifest(&*file)?;
        Ok(DamagedFile { file, manifest, leases })
    }

    /// Returns the sealed metadata values by name.
    pub(crate) fn meta(&self) -> &BTreeMap<String, Bytes> {
        &self.manifest.meta
    }

    /// Reads the sealed leases by id.
    pub(crate) fn leases(&self) -> Result<BTreeMap<i64, Bytes>, StoreError> {
        self.leases.read(&*self.file)
    }

    /// Visits the live records in revision order.
    pub(crate) fn records(&self, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        let mut after = Revision { main: 1, sub: 0 };
        for (label, last, alive) in &self.manifest.segments {
            self.segment(label, after, *last, alive, visit)?;
            after = *last;
        }
        Ok(())
    }

    fn segment(
        &self,
        label: &Location,
        mut previous: Revision,
        last: Revision,
        alive: &LiveRecords,
        visit: &mut Visit<'_>,
    ) -> Result<(), StoreError> {
        let blob = label.outlines();
        let is_verified = blob.is_whole(&*self.file)?;
        let records = self.read(blob.begin - label.record_bytes(), label.record_bytes())?;
        let outlines = self.read(blob.begin, u64::from(blob.len))?;
        let (mut records, mut outlines) = (&records[..], &outlines[..]);
        let mut number = 0;
        while previous < last {
            let parsed = postcard::take_from_bytes::<Outline<'_>>(outlines).ok();
            outlines = parsed.map(|(_, rest)| rest).unwrap_or_default();
            let is_next = |revision: Revision| previous < revision && revision <= last;
            let outline = parsed.map(|(outline, _)| outline).filter(|outline| {
                is_next(outline.revision) && outline.len as usize <= records.len()
            });
            let next = Revision { sub: previous.sub.saturating_add(1), ..previous };
            let later = (previous.main + 1..=last.main).map(|main| Revision { main, sub: 0 });
            let guesses = std::iter::once(next).chain(later);
            let guesses = guesses.take(if is_verified { 0 } else { GUESSES_MAX });
            let candidates = outline.map(|outline| outline.revision).into_iter().chain(guesses);
            let intact = identify(records, candidates.filter(|revision| is_next(*revision)));
            let (revision, len, found) = match (intact, outline) {
                (Some((revision, len)), _) => {
                    (revision, len, Found::Intact(revision, &records[..len]))
                }
                (None, Some(outline)) if is_verified => {
                    (outline.revision, outline.len as usize, Found::Damaged(outline))
                }
                (None, Some(Outline { revision, len, .. })) => {
                    (revision, len as usize, Found::Lost { first: revision, last: revision })
                }
                (None, None) => return visit(Found::Lost { first: next, last }),
            };
            if alive.has(number) {
                visit(found)?;
            }
            (previous, records) = (revision, &records[len..]);
            number += 1;
        }
        Ok(())
    }

    /// Reads a byte range, padding with zeros beyond the end of the file.
    fn read(&self, begin: u64, len: u64) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; len as usize];
        let size = self.file.size().map_err(StoreError::Storage)?;
        let present = size.saturating_sub(begin).min(len) as usize;
        if present > 0 {
            self.file.read(begin, &mut bytes[..present]).map_err(StoreError::Storage)?;
        }
        Ok(bytes)
    }
}

/// Returns the revision and length of the record at the start of `bytes`, if a candidate revision fits its checksum.
fn identify(
    bytes: &[u8],
    mut candidates: impl Iterator<Item = Revision>,
) -> Option<(Revision, usize)> {
    let (_, rest) = postcard::take_from_bytes::<Record<&[u8]>>(bytes.get(4..)?).ok()?;
    let sealed = &bytes[..bytes.len() - rest.len()];
    let revision = candidates.find(|revision| Record::crc(*revision, sealed).is_ok())?;
    Some((revision, sealed.len()))
}
