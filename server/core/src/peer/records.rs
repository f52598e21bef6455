//! The `Records` RPC, with which a member fetches intact copies of its corrupt MVCC records from a peer.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::{RecordsRequest, RecordsResponse, peer_client::PeerClient};
use tonic::Status;

use super::checksum::{open, seal};
use super::header::{PeerHello, header};
use super::outbound::channel;
use super::{Peers, Vouchers};
use crate::consensus::types::NodeId;
use crate::platform::{Elapsed, Platform, timeout};

/// Maximum number of records in one request.
pub const RECORDS_MAX: usize = 1024;
/// Upper bound on the encoded size of one record's id and length, and also on the overhead of a whole payload.
const NAME_BYTES: usize = 32;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A record's id: its main revision and sub-revision.
pub type RecordName = (i64, u32);
/// Records in their stored encoding, each with its id.
pub type RecordCopies = Vec<(RecordName, Bytes)>;

impl Peers {
    /// Calls [`ask`] at the current address of peer `to`.
    ///
    /// # Errors
    /// Fails like [`ask`], or if `to` is not a peer.
    pub async fn ask_records(
        &self,
        to: NodeId,
        names: Vec<RecordName>,
        bytes: usize,
    ) -> Result<RecordCopies, Status> {
        let own = (self.0.own, &self.0.shown.vouchers);
        let ask_at = |addr| ask(&self.0.platform, own, to, addr, names.clone(), bytes);
        super::ask_in_turn(self.addresses(to), ask_at).await
    }
}

/// Fetches records totalling `bytes` bytes from a peer, on a dedicated connection. The caller must verify them.
///
/// # Errors
/// Fails if the peer does not respond or does not implement the RPC.
pub async fn ask(
    platform: &Platform,
    (own, vouchers): (PeerHello, &Vouchers),
    to: NodeId,
    addr: SocketAddr,
    names: Vec<RecordName>,
    bytes: usize,
) -> Result<RecordCopies, Status> {
    let mut client = PeerClient::new(channel(platform, addr))
        .max_decoding_message_size(bytes + (names.len() + 1) * NAME_BYTES);
    let head = Some(header(own, to));
    let request = vouchers
        .for_peer(platform, to)
        .attach(RecordsRequest { head, revisions: seal(&names).into() });
    let answer = timeout(&*platform.clock, REQUEST_TIMEOUT, client.records(request)).await;
    let silent = |Elapsed| Err(Status::deadline_exceeded("timed out waiting for records"));
    open(&answer.unwrap_or_else(silent)?.into_inner().records)
}

/// Decodes the record ids in a request.
pub(super) fn wanted(revisions: &[u8]) -> Result<Vec<RecordName>, Status> {
    let is_short = revisions.len() <= RECORDS_MAX * NAME_BYTES;
    let names: Option<Vec<RecordName>> = is_short.then(|| open(revisions)).transpose()?;
    names.filter(|names| names.len() <= RECORDS_MAX).ok_or_else(|| {
        Status::invalid_argument(format!("too many records: ask for {RECORDS_MAX} at most"))
    })
}

/// Encodes records as a response.
pub(super) fn answer(lent: RecordCopies) -> RecordsResponse {
    RecordsResponse { records: seal(&lent).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_per_request_are_limited() {
        let longest = vec![(i64::MAX, u32::MAX); RECORDS_MAX];
        assert_eq!(wanted(&seal(&longest)).unwrap(), longest);
        let too_many = seal(&vec![(1i64, 0u32); RECORDS_MAX + 1]);
        assert_eq!(wanted(&too_many).unwrap_err().code(), tonic::Code::InvalidArgument);
    }
}
