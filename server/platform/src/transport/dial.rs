//! Opens a channel's connection, using hedged connection attempts.
//!
//! An attempt that starts during a partition waits a second for TCP to retransmit its SYN, whereas a fresh attempt
//! succeeds as soon as the partition heals. But an attempt may also be slow and healthy, for example due to slow DNS.
//! So the first attempt gets the full `connect_timeout`, and further attempts run alongside it, one at a time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::Settings;
use crate::{Clock, Elapsed, Net, Stream, timeout};

type Dialled = io::Result<Box<dyn Stream>>;

/// Connects to `to`, and returns the result of whichever attempt completes first.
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

/// Sleeps for `every`, then makes repeated connection attempts with a timeout of `every` each.
async fn redial(net: &dyn Net, clock: &dyn Clock, to: SocketAddr, every: Duration) -> Dialled {
    clock.sleep(every).await;
    loop {
        if let Ok(dialled) = timeout(clock, every, net.connect(to)).await {
            return dialled;
        }
    }
}
