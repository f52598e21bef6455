//! Connects clients to the user's endpoints. The client module addresses endpoint N as member N.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use mettle_platform::real::{self, ExternalNet, Files, Trust};
use mettle_platform::{BoxFuture, Listener, Net, Stream};
use mettle_world::host::Host;
use mettle_world::trace::Trace;

use crate::client::ClientEnv;
use crate::error::HarnessError;
use crate::target::real::{Address, Endpoints};

/// etcd's default election timeout. Clients derive their keep-alive interval from it.
const ELECTION_MS: u64 = 1_000;

pub(super) fn place(cluster: &Endpoints, trace: Trace) -> Result<ClientEnv, HarnessError> {
    let shown = cluster.identity.clone().map(|(certificate, key)| Files { certificate, key });
    let trust =
        Trust { authority: cluster.cacert.clone(), believes_anybody: cluster.skip_verify, shown };
    let dialer = |address: &Address| {
        ExternalNet::new(&address.host, address.port, address.is_tls.then_some(&trust), "h2")
            .map_err(|cause| {
                let remedy = "check --cacert, --cert and --key".to_owned();
                HarnessError::Endpoints { reason: format!("{address}: {cause}"), remedy }
            })
    };
    let net = Arc::new(Dialers(cluster.addresses.iter().map(dialer).collect::<Result<_, _>>()?));
    let clock = real::clock();
    let (own, start) = (clock.clone(), clock.now());
    let now_ns = Arc::new(move || own.now().duration_since(start).as_nanos() as u64);
    Ok(ClientEnv { net, clock, now_ns, trace, election_ms: ELECTION_MS, is_http_apart: false })
}

/// One dialer per endpoint.
struct Dialers(Vec<ExternalNet>);

impl Net for Dialers {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        let member = Host::of(address.ip()).and_then(Host::member);
        let dialer = member.and_then(|member| self.0.get(member.index()));
        Box::pin(async move { dialer.ok_or(io::ErrorKind::AddrNotAvailable)?.open().await })
    }
}
