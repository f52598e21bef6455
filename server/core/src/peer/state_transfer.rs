//! The `State` RPC, with which a member that has lost its state machine downloads a peer's copy.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::{Frame, StateRequest, peer_client::PeerClient};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::Vouchers;
use super::header::{PeerHello, header};
use super::outbound::channel;
use crate::consensus::types::NodeId;
use crate::platform::{Elapsed, Platform, Timer, timeout};

/// Idle timeout of the download.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// A download of a peer's state in progress.
pub struct State {
    platform: Platform,
    stream: Streaming<Frame>,
}

/// Starts downloading a peer's state.
///
/// # Errors
/// Fails if the peer does not respond or a different member is at `addr`.
pub async fn ask(
    platform: &Platform,
    (own, vouchers): (PeerHello, &Vouchers),
    to: NodeId,
    addr: SocketAddr,
) -> Result<State, Status> {
    let mut client = PeerClient::new(channel(platform, addr));
    let request =
        vouchers.for_peer(platform, to).attach(StateRequest { head: Some(header(own, to)) });
    let answer = timeout(&*platform.clock, SILENCE_MAX, client.state(request)).await;
    let stream = answer.unwrap_or_else(|Elapsed| Err(silent()))?.into_inner();
    Ok(State { platform: platform.clone(), stream })
}

impl State {
    /// Forwards chunks until the stream ends or times out, or `chunks` is closed. The consumer must check from the
    /// chunks themselves whether the download is complete.
    pub async fn hand_on(mut self, chunks: mpsc::Sender<Bytes>) -> Result<(), Status> {
        let mut timer = Timer::new(&*self.platform.clock);
        loop {
            let next = timer.limit(SILENCE_MAX, self.stream.message()).await;
            let Some(frame) = next.unwrap_or_else(|Elapsed| Err(silent()))? else { return Ok(()) };
            if chunks.send(frame.payload).await.is_err() {
                return Ok(());
            }
        }
    }
}

fn silent() -> Status {
    Status::deadline_exceeded("timed out waiting for the peer's state")
}
