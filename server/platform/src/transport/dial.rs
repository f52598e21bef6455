//! Opens the byte stream of a channel.
//!
//! A dial that began in a partition waits for TCP to send its first packet again, which takes a second. A new dial
//! gets through as soon as the partition ends. But a dial may also be slow and sound, as with a slow lookup of a name.
//! So the first dial gets all of `connect_timeout`, and new dials run beside it, one at a time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::Settings;
use crate::{Clock, Elapsed, Net, Stream, timeout};

type Dialled = io::Result<Box<dyn Stream>>;

/// The outcome of the dial that ends first.
pub(super) async fn dial(
    net: &dyn Net,
    clock: &dyn Clock,
    to: SocketAddr,
    settings: &Settings,
) -> Result<Dialled, Elapsed> {
    let first = timeout(clock, settings.connect_timeout, net.connect(to));
    let Some(every) = settings.redial_after.filter(|every| *every < settings.connect_timeout)
    else {
        return first.await;
    };
    tokio::select! {
        biased;
        dialled = first => dialled,
        dialled = redial(net, clock, to, every) => Ok(dialled),
    }
}

/// Waits for `every`, and then gives each new dial so long.
async fn redial(net: &dyn Net, clock: &dyn Clock, to: SocketAddr, every: Duration) -> Dialled {
    clock.sleep(every).await;
    loop {
        if let Ok(dialled) = timeout(clock, every, net.connect(to)).await {
            return dialled;
        }
    }
}
