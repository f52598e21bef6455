//! The question of a member with damaged records: give me yours of these revisions.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::{RecordsRequest, RecordsResponse, peer_client::PeerClient};
use tonic::{Request, Status};

use super::Peers;
use super::head::{Speaker, introduction};
use super::outbound::channel;
use super::seal::{open, seal};
use crate::consensus::types::NodeId;
use crate::platform::{Elapsed, Platform, timeout};

/// Most records of one question.
pub const RECORDS_MAX: usize = 1024;
/// A record's name and its length take no more bytes in a payload. Neither does what stands around all records.
const NAME_BYTES: usize = 32;
/// An answer is waited for so long.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The revision of a record: that of the request, and the place inside the request.
pub type RecordName = (i64, u32);
/// Records as they lie in a state.
pub type Lent = Vec<(RecordName, Bytes)>;

impl Peers {
    /// [`ask`], of a peer where it is now.
    ///
    /// # Errors
    /// As [`ask`], and when there is no such peer.
    pub async fn ask_records(
        &self,
        to: NodeId,
        names: Vec<RecordName>,
        bytes: usize,
    ) -> Result<Lent, Status> {
        let addr = self.address(to).ok_or_else(|| Status::not_found("no such member"))?;
        ask(&self.0.platform, self.0.own, to, addr, names, bytes).await
    }
}

/// Asks a peer for records that have so many bytes together, on a connection of its own. The caller checks them.
///
/// # Errors
/// When the peer does not answer, or does not know the question.
pub async fn ask(
    platform: &Platform,
    own: Speaker,
    to: NodeId,
    addr: SocketAddr,
    names: Vec<RecordName>,
    bytes: usize,
) -> Result<Lent, Status> {
    let mut client = PeerClient::new(channel(platform, addr))
        .max_decoding_message_size(bytes + (names.len() + 1) * NAME_BYTES);
    let head = Some(introduction(own, to));
    let request = Request::new(RecordsRequest { head, revisions: seal(&names).into() });
    let answer = timeout(&*platform.clock, ANSWER_WITHIN, client.records(request)).await;
    let silent = |Elapsed| Err(Status::deadline_exceeded("the peer sends no records"));
    open(&answer.unwrap_or_else(silent)?.into_inner().records)
}

/// The records that a question names.
pub(super) fn wanted(revisions: &[u8]) -> Result<Vec<RecordName>, Status> {
    let is_short = revisions.len() <= RECORDS_MAX * NAME_BYTES;
    let names: Option<Vec<RecordName>> = is_short.then(|| open(revisions)).transpose()?;
    names.filter(|names| names.len() <= RECORDS_MAX).ok_or_else(|| {
        Status::invalid_argument(format!("too many records: ask for {RECORDS_MAX} at most"))
    })
}

/// The answer with these records.
pub(super) fn answer(lent: Lent) -> RecordsResponse {
    RecordsResponse { records: seal(&lent).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_names_a_bounded_number_of_records() {
        let longest = vec![(i64::MAX, u32::MAX); RECORDS_MAX];
        assert_eq!(wanted(&seal(&longest)).unwrap(), longest);
        let too_many = seal(&vec![(1i64, 0u32); RECORDS_MAX + 1]);
        assert_eq!(wanted(&too_many).unwrap_err().code(), tonic::Code::InvalidArgument);
    }
}
