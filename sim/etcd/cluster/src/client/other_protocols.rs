//! Valid requests that the regular workload does not send: JSON, gzip, and the Auth and Reflection services.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_platform::transport::PREFIX_BYTES;
use mettle_world::member::Member;
use prost::Message;
use tonic::Status;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};

use super::raw::{JSON_KEY, RANGE, grpc, json_range, message};
use super::transport::{gunzip, gzip};
use super::{Client, timed};

/// The gRPC reflection method in its v1 and v1alpha versions, which use the same messages.
pub const REFLECTION: [&str; 2] = [
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

/// A kind of linearizable request whose response carries the store's revision.
#[derive(Clone, Copy, Debug)]
pub enum Form {
    /// A range request through the JSON gateway.
    Json,
    /// A range request with a gzip-compressed request and response.
    Gzip,
    /// An `AuthStatus` request.
    AuthStatus,
}

impl Client {
    /// Sends a `form` request and returns the revision in its response, or `None` if the response is not as expected.
    pub(crate) async fn revision_in(
        &self,
        form: Form,
        at: Member,
        deadline_ns: u64,
    ) -> Result<Option<i64>, Status> {
        Ok(match form {
            Form::Json => revision_in_json(&self.raw(at, json_range(JSON_KEY), deadline_ns).await?),
            Form::Gzip => {
                let range = pb::RangeRequest { key: "form".into(), ..Default::default() };
                let packed = gzip(&range.encode_to_vec());
                let asked = grpc(RANGE, Some("gzip"), message(true, packed.len(), &packed));
                revision_in_gzip(&self.raw(at, asked, deadline_ns).await?)
            }
            Form::AuthStatus => {
                let asked = timed(pb::AuthStatusRequest {}, deadline_ns);
                let told = AuthClient::new(self.channel(at)).auth_status(asked).await?.into_inner();
                let is_expected = !told.enabled || self.recorder.accounts().may_be_enabled();
                told.header.filter(|_| is_expected).map(|header| header.revision)
            }
        })
    }

    /// Lists services through the [`REFLECTION`] method at `path`. Returns an empty list for any other response.
    pub async fn services(
        &self,
        path: &str,
        at: Member,
        deadline_ns: u64,
    ) -> Result<Vec<String>, Status> {
        let message_request = Some(MessageRequest::ListServices(String::new()));
        let asked = ServerReflectionRequest { host: String::new(), message_request };
        let asked = asked.encode_to_vec();
        let asked = grpc(path, None, message(false, asked.len(), &asked));
        let told = self.raw(at, asked, deadline_ns).await?;
        let told = ServerReflectionResponse::decode(told.get(PREFIX_BYTES..).unwrap_or_default());
        Ok(match told.ok().and_then(|told| told.message_response) {
            Some(MessageResponse::ListServicesResponse(listed)) => {
                listed.service.into_iter().map(|service| service.name).collect()
            }
            _ => Vec::new(),
        })
    }
}

/// Extracts the header revision. The gateway encodes 64-bit integers as JSON strings.
fn revision_in_json(answer: &[u8]) -> Option<i64> {
    let answer: serde_json::Value = serde_json::from_slice(answer).ok()?;
    answer["header"]["revision"].as_str()?.parse().ok()
}

fn revision_in_gzip(answer: &[u8]) -> Option<i64> {
    let plain = gunzip(answer.get(PREFIX_BYTES..)?).ok()?;
    Some(pb::RangeResponse::decode(&plain[..]).ok()?.header?.revision)
}
