//! The binary encoding of a command, as stored in the log and sent between members.
//!
//! # Layout
//! A version (1 byte), a CRC32C (4 bytes, little-endian) over all other bytes, then the postcard encoding of header
//! and body. Later versions must keep the first five bytes, so that any member can verify a command it only forwards.
//!
//! The proposer computes the checksum. It is verified on receipt from a peer and again on apply: TCP's 16-bit checksum
//! misses some bit flips, and the WAL would then store the corrupt bytes under a valid checksum of its own.
//!
//! Version 1 had neither version nor checksum. It begins with the member id as a ten-byte varint, so its first byte is
//! at least 0x80.

use bytes::Bytes;

use super::{Body, Command, Header, MemberChange, ProposalId};
use crate::encoding;

/// The command encoding version that this binary reads and writes.
pub const VERSION: u8 = 2;
/// Size of the version and the checksum, in bytes.
pub(super) const PREFIX: usize = 5;
/// The postcard tag of [`Body::Member`].
const MEMBER: u8 = 12;
/// The postcard tag of [`Body::Auth`].
const AUTH: u8 = 14;
/// The postcard tags of the commands with which a client changes keys, leases, users or roles.
const WRITES: [u8; 7] = [0, 1, 2, 3, 7, 8, AUTH];
/// A first byte at or above this value indicates a version 1 command.
const UNVERSIONED: u8 = 0x80;

/// An error from verifying or decoding a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandDecodeError {
    /// The input is too short to hold a version and a checksum.
    #[error("it has {0} bytes, too few for a version and a checksum")]
    Short(usize),
    /// The command has an unsupported encoding version.
    #[error(
        "encoding version is {found}, but this binary reads version {VERSION}; use the release that wrote it, \
         or one that reads both"
    )]
    Version {
        /// The version found.
        found: u8,
    },
    /// The bytes changed after they were proposed.
    #[error("its checksum is {computed:08x}, but the proposer computed {stored:08x}")]
    Checksum {
        /// The checksum of the received bytes.
        computed: u32,
        /// The checksum written by the proposer.
        stored: u32,
    },
    /// The checksum is valid, but this version cannot decode the command.
    #[error("{0}")]
    Body(postcard::Error),
}

impl Command {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Bytes {
        let mut image = encoding::behind(PREFIX, &(&self.header, &self.body));
        image[0] = VERSION;
        let crc = checksum(&image);
        image[1..PREFIX].copy_from_slice(&crc.to_le_bytes());
        image.into()
    }

    /// Verifies and decodes the output of [`Command::encode`].
    pub fn decode(image: &[u8]) -> Result<Command, CommandDecodeError> {
        match image.first() {
            Some(&found) if found >= UNVERSIONED => {
                return Err(CommandDecodeError::Version { found: 1 });
            }
            Some(&found) if found != VERSION => return Err(CommandDecodeError::Version { found }),
            _ => Command::check(image)?,
        }
        let (header, body): (Header, Body) =
            postcard::from_bytes(&image[PREFIX..]).map_err(CommandDecodeError::Body)?;
        Ok(Command { header, body })
    }

    /// Returns the proposal id of an already verified command, or `None` if its version is unsupported.
    pub fn id(image: &[u8]) -> Option<ProposalId> {
        let is_known = image.first() == Some(&VERSION);
        let (header, _) = postcard::take_from_bytes::<Header>(image.get(PREFIX..)?).ok()?;
        is_known.then_some(header.id)
    }

    /// Decodes an already verified command if it is a membership change. Other bodies are not decoded.
    pub fn member_change(image: &[u8]) -> Option<(ProposalId, MemberChange)> {
        let (header, body) = postcard::take_from_bytes::<Header>(image.get(PREFIX..)?).ok()?;
        if body.first() != Some(&MEMBER) || image.first() != Some(&VERSION) {
            return None;
        }
        match postcard::from_bytes(body).ok()? {
            Body::Member(change) => Some((header.id, change)),
            _ => None,
        }
    }

    /// Returns whether an encoded command is a client's write, without decoding its body.
    pub(crate) fn is_client_write(image: &[u8]) -> bool {
        let parts = postcard::take_from_bytes::<Header>(image.get(PREFIX..).unwrap_or_default());
        parts.is_ok_and(|(_, body)| body.first().is_some_and(|tag| WRITES.contains(tag)))
    }

    /// Verifies the checksum of an encoded command of version 2 or later.
    pub fn check(image: &[u8]) -> Result<(), CommandDecodeError> {
        let stored = image.get(1..PREFIX).ok_or(CommandDecodeError::Short(image.len()))?;
        let stored = u32::from_le_bytes(stored.try_into().expect("the slice has four bytes"));
        let computed = checksum(image);
        if computed == stored {
            Ok(())
        } else {
            Err(CommandDecodeError::Checksum { computed, stored })
        }
    }
}

/// Returns the checksum of the version byte and the encoded header.
pub(super) fn checksum_of_start(header: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[VERSION]), header)
}

fn checksum(image: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&image[..1]), &image[PREFIX..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::CompactRequest;

    fn command() -> Command {
        let id = ProposalId { member: 0x8e9e_05c5_2164_694d, boot: 1, sequence: 7 };
        let body = Body::Compact(CompactRequest { revision: 4, physical: true });
        Command { header: Header { user: "root".to_owned(), auth_revision: 3, id }, body }
    }

    #[test]
    fn what_is_written_is_read_back() {
        assert_eq!(Command::decode(&command().encode()), Ok(command()));
        assert_eq!(Command::id(&command().encode()), Some(command().header.id));
    }

    #[test]
    fn every_flipped_bit_is_found() {
        let image = command().encode();
        for bit in 0..image.len() * 8 {
            let mut damaged = image.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Command::decode(&damaged).is_err(), "bit {bit}");
            assert!(Command::check(&damaged).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_command_of_version_1_is_refused_by_name() {
        // A compaction as encoded by commit 057aa02: member id, sequence, body.
        let old =
            [0xcd, 0xd2, 0x91, 0x8b, 0xd2, 0xb8, 0x81, 0xcf, 0x8e, 0x01, 0x07, 0x03, 0x08, 0x01];
        let error = Command::decode(&old).unwrap_err();
        assert_eq!(error, CommandDecodeError::Version { found: 1 });
        let text = "encoding version is 1, but this binary reads version 2; \
                    use the release that wrote it, or one that reads both";
        assert_eq!(error.to_string(), text);
    }

    #[test]
    fn a_newer_version_is_refused_by_name_and_can_still_be_checked() {
        let mut newer = command().encode().to_vec();
        newer[0] = 3;
        let crc = checksum(&newer).to_le_bytes();
        newer[1..PREFIX].copy_from_slice(&crc);
        newer.push(0);
        assert_eq!(Command::decode(&newer), Err(CommandDecodeError::Version { found: 3 }));
        newer.pop();
        assert_eq!(Command::check(&newer), Ok(()));
    }

    #[test]
    fn the_shortest_images_are_refused() {
        for len in 0..PREFIX {
            assert!(Command::decode(&command().encode()[..len]).is_err(), "{len} bytes");
        }
    }
}
