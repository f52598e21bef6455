//! A *blob* is bytes in the file whose checksum is kept by whoever points to them. So a blob that was never written,
//! or whose place holds an older one, is found out like one that has rotted.

use std::io::ErrorKind;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::space::Extent;
use crate::mvcc::StoreError;
use crate::platform::StateFile;

/// Where a blob lies, and its checksum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Blob {
    pub(super) begin: u64,
    pub(super) len: u32,
    crc: u32,
}

impl Blob {
    /// For bytes that are written at `begin`.
    pub(super) fn of(begin: u64, bytes: &[u8]) -> Blob {
        let len = u32::try_from(bytes.len()).expect("a blob is far smaller than 4 GiB");
        Blob { begin, len, crc: crc32c::crc32c(bytes) }
    }

    pub(super) fn end(&self) -> u64 {
        self.begin + u64::from(self.len)
    }

    /// The blocks of a blob that begins a block.
    pub(super) fn extent(&self) -> Extent {
        Extent::covering(self.begin, self.end())
    }

    /// The bytes, checked. `what` names them in an error.
    pub(super) fn read(&self, file: &dyn StateFile, what: &str) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; self.len as usize];
        read(file, self.begin, &mut bytes)?;
        let (found, Blob { begin, crc, .. }) = (crc32c::crc32c(&bytes), *self);
        if found != crc {
            let reason = format!("{what} at byte {begin}: checksum {found:08x}, stored {crc:08x}");
            return Err(StoreError::Corrupt(reason));
        }
        Ok(bytes)
    }

    /// The value that the bytes hold.
    pub(super) fn decode<T: DeserializeOwned>(
        &self,
        file: &dyn StateFile,
        what: &str,
    ) -> Result<T, StoreError> {
        postcard::from_bytes(&self.read(file, what)?)
            .map_err(|error| StoreError::Corrupt(format!("{what}: {error}")))
    }

    /// Whether the file still holds the bytes.
    pub(super) fn is_whole(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        match self.read(file, "") {
            Err(StoreError::Corrupt(_)) => Ok(false),
            read => read.map(|_| true),
        }
    }
}

/// Reads bytes that were written. A file that ends before them is corrupt.
pub(super) fn read(file: &dyn StateFile, begin: u64, out: &mut [u8]) -> Result<(), StoreError> {
    file.read(begin, out).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => {
            StoreError::Corrupt(format!("it ends before byte {}", begin + out.len() as u64))
        }
        _ => StoreError::Storage(error),
    })
}
