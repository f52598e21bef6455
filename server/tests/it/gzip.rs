//! Tests that a gzip request gets gzip responses on every response path, and that other clients are unaffected.

use std::io::{Read as _, Write as _};

use bytes::{Buf as _, Bytes};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_server::transport::{Channel, PREFIX_BYTES};
use prost::Message;
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service as _;

use super::ranges::{all, serve};

/// Frames `bytes` as a gRPC message with the compression flag `flag`.
fn framed(flag: u8, bytes: &[u8]) -> Vec<u8> {
    [&[flag][..], &(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

fn gzip(message: &impl Message) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&message.encode_to_vec()).unwrap();
    framed(1, &encoder.finish().unwrap())
}

/// Sends a raw gRPC request. It always accepts gzip, as a Go client does once the compressor is registered.
async fn call(
    channel: &Channel,
    method: &str,
    encoding: Option<&str>,
    sent: Vec<u8>,
) -> Response<Body> {
    let mut request = Request::post(format!("/etcdserverpb.{method}"))
        .header("content-type", "application/grpc")
        .header("grpc-accept-encoding", "gzip");
    if let Some(encoding) = encoding {
        request = request.header("grpc-encoding", encoding);
    }
    let request = request.body(Body::new(Full::new(Bytes::from(sent)))).unwrap();
    channel.clone().call(request).await.unwrap()
}

/// The response stream of a gzip-compressed request.
struct Responses {
    body: Body,
    held: Vec<u8>,
}

impl Responses {
    async fn to(channel: &Channel, method: &str, message: &impl Message) -> Responses {
        let response = call(channel, method, Some("gzip"), gzip(message)).await;
        assert_eq!(response.headers()["grpc-encoding"], "gzip");
        Responses { body: response.into_body(), held: Vec::new() }
    }

    /// Returns the next message, which must be compressed, or `None` once the stream ends with status OK.
    async fn read<M: Message + Default>(&mut self) -> Option<M> {
        loop {
            let length = self.held.get(1..PREFIX_BYTES).map(|mut bytes| bytes.get_u32() as usize);
            let end = PREFIX_BYTES + length.unwrap_or_default();
            if self.held.len() >= end {
                assert_eq!(self.held[0], 1, "the response must be compressed");
                let mut plain = Vec::new();
                GzDecoder::new(&self.held[PREFIX_BYTES..end]).read_to_end(&mut plain).unwrap();
                self.held.drain(..end);
                return Some(M::decode(plain.as_slice()).unwrap());
            }
            match self.body.frame().await.unwrap().unwrap().into_data() {
                Ok(bytes) => self.held.extend_from_slice(&bytes),
                Err(trailers) => {
                    assert_eq!(trailers.trailers_ref().unwrap()["grpc-status"], "0");
                    return None;
                }
            }
        }
    }
}

fn put(value_bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: "kz".into(), value: vec![b'z'; value_bytes].into(), ..Default::default() }
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn every_response_path_is_compressed() {
    serve("gzip", async |channel| {
        let mut responses = Responses::to(&channel, "KV/Put", &put(100_000)).await;
        assert!(responses.read::<pb::PutResponse>().await.is_some());
        assert!(responses.read::<pb::PutResponse>().await.is_none());
        let kvs = KvClient::new(channel.clone()).range(all()).await.unwrap().into_inner().kvs;
        assert_eq!(kvs.last().unwrap().value, put(100_000).value);

        let mut long = Responses::to(&channel, "KV/Range", &all()).await;
        assert!(long.read::<pb::RangeResponse>().await.unwrap().kvs == kvs);
        assert!(long.read::<pb::RangeResponse>().await.is_none());

        let mut pieces = Responses::to(&channel, "KV/RangeStream", &all()).await;
        let mut streamed = Vec::new();
        while let Some(piece) = pieces.read::<pb::RangeStreamResponse>().await {
            streamed.extend(piece.range_response.unwrap().kvs);
        }
        assert!(streamed == kvs);

        let pb::RangeRequest { key, range_end, .. } = all();
        let create =
            pb::WatchCreateRequest { key, range_end, start_revision: 1, ..Default::default() };
        let create_request =
            pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut watch = Responses::to(&channel, "Watch/Watch", &create_request).await;
        let mut watched = Vec::new();
        while watched.len() < kvs.len() {
            let events = watch.read::<pb::WatchResponse>().await.unwrap().events;
            watched.extend(events.into_iter().filter_map(|event| event.kv));
        }
        assert!(watched == kvs);
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn uncompressed_requests_get_uncompressed_responses() {
    serve("gzip-unused", async |channel| {
        for encoding in [None, Some("identity")] {
            let sent = framed(0, &put(1).encode_to_vec());
            let (head, body) = call(&channel, "KV/Put", encoding, sent).await.into_parts();
            assert!(!head.headers.contains_key("grpc-encoding"));
            assert!(!head.headers.contains_key("grpc-accept-encoding"));
            assert_eq!(body.collect().await.unwrap().to_bytes()[0], 0);
        }
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn oversized_or_invalid_gzip_is_rejected() {
    serve("gzip-refused", async |channel| {
        let refusal = async |sent: Vec<u8>| {
            let response = call(&channel, "KV/Put", Some("gzip"), sent).await;
            Status::from_header_map(response.headers()).unwrap()
        };
        let large = refusal(gzip(&put(3 << 19))).await;
        assert_eq!(large.code(), Code::InvalidArgument);
        assert_eq!(large.message(), "etcdserver: request is too large");
        let bomb = refusal(gzip(&put(4 << 20))).await;
        assert_eq!(bomb.code(), Code::ResourceExhausted);
        let text =
            "grpc: received message after decompression larger than max (2097153 vs. 2097152)";
        assert_eq!(bomb.message(), text);
        let garbage = refusal(framed(1, b"these bytes are no gzip")).await;
        assert_eq!(garbage.code(), Code::Internal);
        assert!(garbage.message().starts_with("grpc: failed to decompress"), "{garbage}");

        let other = call(&channel, "KV/Put", Some("snappy"), Vec::new()).await;
        assert_eq!(Status::from_header_map(other.headers()).unwrap().code(), Code::Unimplemented);
        assert_eq!(other.headers()["grpc-accept-encoding"], "gzip");
    })
    .await;
}
