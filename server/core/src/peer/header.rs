//! The header of every peer stream and request: sender, receiver and format version.

use mettle_api::peer::{Frame, Head};
use serde::{Deserialize, Serialize};
use tonic::Status;

use super::checksum::{crc_of_head, damaged};
use super::handshake::BootState;
use crate::consensus::types::NodeId;
use crate::identity::{BootId, Identity};

/// The version of the peer wire format. Increment it when the meaning of a payload changes.
///
/// 1. The initial format.
/// 2. The header carries the sender's incarnation and boot count; commands carry a checksum.
/// 3. Commands and snapshots cover leases, audits and rejoining members.
/// 4. Commands and snapshots cover membership changes.
/// 5. The leader can send the commit index without requesting a response.
/// 6. Snapshot chunks are numbered.
pub const PEER_FORMAT_VERSION: u32 = 6;

/// The sender of a peer stream or request: its identity and its state at boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerHello {
    /// The cluster id and member id.
    pub identity: Identity,
    /// The member's incarnation, boot count, term and last index at boot.
    pub beginning: BootState,
}

/// Returns the first frame of a stream from this member to `to`.
pub(super) fn head(own: PeerHello, to: NodeId) -> Frame {
    Frame { head: Some(header(own, to)), ..Frame::default() }
}

/// Builds the checksummed header for a stream or request from `own` to `to`.
pub(super) fn header(own: PeerHello, to: NodeId) -> Head {
    let PeerHello { identity, beginning: BootState { life, term, last_index } } = own;
    let head = Head {
        format_version: PEER_FORMAT_VERSION,
        cluster_id: identity.cluster_id,
        from: identity.member_id,
        to,
        incarnation: life.incarnation,
        boot: life.boot,
        term,
        last_index,
        crc: 0,
    };
    Head { crc: crc_of_head(&head), ..head }
}

/// Rejects any format version other than [`PEER_FORMAT_VERSION`].
pub(super) fn check_version(format_version: u32) -> Result<(), Status> {
    if format_version == PEER_FORMAT_VERSION {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "peer format version {format_version}, but this member speaks {PEER_FORMAT_VERSION}: \
         let all members run the same program"
    )))
}

/// Validates a header and returns its sender. Rejects a header addressed to another member or cluster.
pub(super) fn accept(head: Head, own: Identity) -> Result<PeerHello, Status> {
    let speaker = speaker(head)?;
    let meant = Identity { cluster_id: head.cluster_id, member_id: head.to };
    if meant != own {
        return Err(Status::failed_precondition(format!(
            "addressed to {meant}, but this is {own}"
        )));
    }
    Ok(speaker)
}

/// Validates a header's version and checksum, but not its recipient, and returns its sender.
pub(super) fn speaker(head: Head) -> Result<PeerHello, Status> {
    let Head { format_version, cluster_id, from, to: _, incarnation, boot, term, last_index, crc } =
        head;
    check_version(format_version)?;
    if crc != crc_of_head(&head) {
        return Err(damaged("head"));
    }
    let identity = Identity { cluster_id, member_id: from };
    let life = BootId { incarnation, boot };
    Ok(PeerHello { identity, beginning: BootState { life, term, last_index } })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Identity = Identity { cluster_id: 1, member_id: 3 };
    const SPEAKER: PeerHello = PeerHello {
        identity: Identity { cluster_id: 1, member_id: 2 },
        beginning: BootState { life: BootId { incarnation: 9, boot: 4 }, term: 5, last_index: 6 },
    };

    fn said(change: impl FnOnce(&mut Head)) -> Head {
        let mut said = head(SPEAKER, 3).head.expect("the first frame has a header");
        change(&mut said);
        Head { crc: crc_of_head(&said), ..said }
    }

    #[test]
    fn a_header_identifies_the_sender_and_its_boot() {
        assert_eq!(
            accept(said(|_| {}), OWN).expect("the header is addressed to this member"),
            SPEAKER
        );
    }

    #[test]
    fn older_and_newer_formats_are_refused_by_name() {
        for version in [5, 7] {
            let status = accept(said(|head| head.format_version = version), OWN).unwrap_err();
            let text = format!(
                "peer format version {version}, but this member speaks 6: \
                 let all members run the same program"
            );
            assert_eq!(status.message(), text);
        }
    }

    #[test]
    fn a_corrupt_header_is_rejected() {
        let damaged = Head { incarnation: 8, ..said(|_| {}) };
        let status = accept(damaged, OWN).unwrap_err();
        assert_eq!(status.code(), tonic::Code::DataLoss);
    }

    #[test]
    fn a_stream_for_another_member_or_cluster_is_refused() {
        assert!(accept(said(|head| head.to = 2), OWN).is_err());
        assert!(accept(said(|head| head.cluster_id = 2), OWN).is_err());
    }
}
