//! Checks the RPC table in `docs/mettled/compatibility.md`. The proto files list the RPCs, and a running member shows which are
//! implemented. `UPDATE_EXPECT=1 cargo test -p mettle-server --test it rpcs` regenerates the table.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use mettle_server::platform::real;
use mettle_server::transport::{Channel, Settings};
use prost_reflect::{DescriptorPool, MethodDescriptor};
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service as _;

use super::boot::temp_dir;
use super::gateway::serve;

const HEAD: &str = "| Service | Implemented | Not implemented |\n|---|---|---|\n";
/// An empty, uncompressed gRPC message.
const EMPTY: [u8; 5] = [0; 5];
/// A message whose first field is `l`.
const NAMED: [u8; 8] = [0, 0, 0, 0, 3, 0x0a, 1, b'l'];

/// Returns whether the member implements `method`. Any response other than UNIMPLEMENTED counts.
async fn is_implemented(mut channel: Channel, method: &MethodDescriptor) -> bool {
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let call = Request::post(&path).header("content-type", "application/grpc");
    // With the same name, `Campaign` would wait for the lease of `Lock`.
    let message: &[u8] = if method.name() == "Lock" { &NAMED } else { &EMPTY };
    let call = call.header("grpc-timeout", "30S").header("te", "trailers");
    let call = call.body(Body::new(Full::from(Bytes::from_static(message))));
    let response = channel.call(call.unwrap()).await.expect(&path);
    let status = Status::from_header_map(response.headers());
    let code = status.map(|status| status.code());
    assert_ne!(code, Some(Code::DeadlineExceeded), "{path} does not respond");
    code != Some(Code::Unimplemented)
}

async fn table(to: SocketAddr) -> String {
    let platform = real::platform(&temp_dir("rpcs-client")).unwrap();
    let channel = Channel::new(platform.net, platform.clock, to, Settings::client_api());
    let protos = DescriptorPool::decode(mettle_api::DESCRIPTORS).unwrap();
    let mut table = HEAD.to_owned();
    for service in protos.services().filter(|found| found.package_name() != "mettle.peer.v1") {
        let (mut implemented, mut missing) = (Vec::new(), Vec::new());
        for method in service.methods() {
            let is_implemented = is_implemented(channel.clone(), &method).await;
            let side = if is_implemented { &mut implemented } else { &mut missing };
            side.push(method.name().to_owned());
        }
        let [implemented, missing] = [implemented, missing].map(|names| names.join(", "));
        writeln!(table, "| `{}` | {implemented} | {missing} |", service.full_name()).unwrap();
    }
    table
}

fn page_has_the_table(to: SocketAddr) {
    let table = tokio::runtime::Handle::current().block_on(table(to));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/mettled/compatibility.md");
    let page = std::fs::read_to_string(&path).unwrap();
    if page.contains(&format!("\n\n{table}\n")) {
        return;
    }
    let is_updated = std::env::var_os("UPDATE_EXPECT").is_some();
    assert!(
        is_updated,
        "the RPC table in docs/mettled/compatibility.md is out of date; regenerate it with UPDATE_EXPECT=1:\n{table}"
    );
    let (before, rest) = page.split_once(HEAD).expect("the page has no RPC table header");
    let (_, after) = rest.split_once("\n\n").expect("no blank line follows the RPC table");
    std::fs::write(&path, format!("{before}{table}\n{after}")).unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn the_page_lists_every_rpc() {
    serve("rpcs", |_| (), page_has_the_table).await;
}
