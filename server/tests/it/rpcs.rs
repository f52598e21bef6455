//! The table of RPCs in the COMPATIBILITY.md is that of the code: the protos say which there are, and a member which of them it
//! answers. `UPDATE_EXPECT=1 cargo test -p mettle-server --test it rpcs` writes the table anew.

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

use super::boot::folder;
use super::gateway::serve;

const HEAD: &str = "| service | answers | not yet |\n|---|---|---|\n";
/// An empty message: not compressed, and without a byte.
const EMPTY: [u8; 5] = [0; 5];

/// Whether a member answers a method, be it with a refusal.
async fn is_answered(mut channel: Channel, method: &MethodDescriptor) -> bool {
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let call = Request::post(path).header("content-type", "application/grpc");
    let call = call.header("te", "trailers").body(Body::new(Full::from(Bytes::from(&EMPTY[..]))));
    let answer = channel.call(call.unwrap()).await.unwrap();
    let status = Status::from_header_map(answer.headers());
    status.is_none_or(|status| status.code() != Code::Unimplemented)
}

async fn table(to: SocketAddr) -> String {
    let platform = real::platform(&folder("rpcs-client")).unwrap();
    let channel = Channel::new(platform.net, platform.clock, to, Settings::client_api());
    let protos = DescriptorPool::decode(mettle_api::DESCRIPTORS).unwrap();
    let mut table = HEAD.to_owned();
    for service in protos.services().filter(|found| found.package_name() != "mettle.peer.v1") {
        let (mut answered, mut missing) = (Vec::new(), Vec::new());
        for method in service.methods() {
            let is_answered = is_answered(channel.clone(), &method).await;
            let side = if is_answered { &mut answered } else { &mut missing };
            side.push(method.name().to_owned());
        }
        let [answered, missing] = [answered, missing].map(|names| names.join(", "));
        writeln!(table, "| `{}` | {answered} | {missing} |", service.full_name()).unwrap();
    }
    table
}

fn page_has_the_table(to: SocketAddr) {
    let table = tokio::runtime::Handle::current().block_on(table(to));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("COMPATIBILITY.md");
    let page = std::fs::read_to_string(&path).unwrap();
    if page.contains(&format!("\n\n{table}\n")) {
        return;
    }
    let is_updated = std::env::var_os("UPDATE_EXPECT").is_some();
    assert!(
        is_updated,
        "COMPATIBILITY.md: the table is not the code's; UPDATE_EXPECT=1 writes it:\n{table}"
    );
    let (before, rest) = page.split_once(HEAD).expect("the head of the table");
    let (_, after) = rest.split_once("\n\n").expect("the end of the table");
    std::fs::write(&path, format!("{before}{table}\n{after}")).unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn the_page_lists_every_rpc() {
    serve("rpcs", |_| (), page_has_the_table).await;
}
