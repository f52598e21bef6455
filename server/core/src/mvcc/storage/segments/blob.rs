//! A *blob* is a byte range of the file whose checksum is stored in the pointer to it.
//!
//! This detects lost writes and stale contents as well as bit rot.

use std::io::ErrorKind;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::space::Extent;
use crate::mvcc::StoreError;
use crate::platform::StateFile;

/// A pointer to a blob: its offset, length and checksum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Blob {
    pub(super) begin: u64,
    pub(super) len: u32,
    crc: u32,
}

impl Blob {
    /// Returns the pointer for `bytes` written at offset `begin`.
    pub(super) fn of(begin: u64, bytes: &[u8]) -> Blob {
        let len = u32::try_from(bytes.len()).expect("a blob is far smaller than 4 GiB");
        Blob { begin, len, crc: crc32c::crc32c(bytes) }
    }

    pub(super) fn end(&self) -> u64 {
        self.begin + u64::from(self.len)
    }

    /// Returns the blocks that a block-aligned blob occupies.
    pub(super) fn extent(&self) -> Extent {
        Extent::covering(self.begin, self.end())
    }

    /// Reads and verifies the blob. `what` names it in error messages.
    pub(super) fn read(&self, file: &dyn StateFile, what: &str) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; self.len as usize];
        read(file, self.begin, &mut bytes)?;
        let (found, Blob { begin, crc, .. }) = (crc32c::crc32c(&bytes), *self);
        if found != crc {
            let reason = format!(
                "checksum mismatch in {what} at byte {begin}: computed {found:08x}, stored {crc:08x}"
            );
            return Err(StoreError::Corrupt(reason));
        }
        Ok(bytes)
    }

    /// Reads, verifies and decodes the blob.
    pub(super) fn decode<T: DeserializeOwned>(
        &self,
        file: &dyn StateFile,
        what: &str,
    ) -> Result<T, StoreError> {
        postcard::from_bytes(&self.read(file, what)?)
            .map_err(|error| StoreError::Corrupt(format!("cannot decode {what}: {error}")))
    }

    /// Returns whether the blob on disk still matches its checksum.
    pub(super) fn is_whole(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        match self.read(file, "") {
            Err(StoreError::Corrupt(_)) => Ok(false),
            read => read.map(|_| true),
        }
    }
}

/// Reads previously written bytes. An unexpected end of file counts as corruption.
pub(super) fn read(file: &dyn StateFile, begin: u64, out: &mut [u8]) -> Result<(), StoreError> {
    file.read(begin, out).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => StoreError::Corrupt(format!(
            "the file is truncated before byte {}",
            begin + out.len() as u64
        )),
        _ => StoreError::Storage(error),
    })
}
