//! gRPC server reflection, which lets clients without proto files, such as grpcurl, discover services and messages.
//!
//! The messages and stubs come from tonic-reflection, but its service is not used: it spawns a task that the simulator
//! cannot run, and it ends the stream on an unknown name.
//!
//! # Source
//! gRPC's `reflection.proto`: a file is sent with all its imports, and an unknown name is an in-stream error response.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};

use futures_util::{Stream, StreamExt as _};
use http::Uri;
use mettle_core::platform::BoxFuture;
use prost_reflect::{DescriptorPool, FileDescriptor};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::server_reflection_server::{
    ServerReflection, ServerReflectionServer,
};
use tonic_reflection::pb::{v1, v1alpha};
use tower_service::Service;

use super::{ProtocolError, SERVICES};
use crate::probe;

/// The path of the only reflection method. `ALPHA_PATH` is its `v1alpha` equivalent.
pub(super) const PATH: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
pub(super) const ALPHA_PATH: &str =
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";

/// The peer protocol's package, which is hidden from clients because it is served on another port.
const PEER_PACKAGE: &str = "mettle.peer.v1";

/// The Reflection service of a member.
pub(super) struct Reflection;

/// Returns the `v1` reflection service.
pub(super) fn service() -> ServerReflectionServer<Reflection> {
    ServerReflectionServer::new(Reflection)
}

#[tonic::async_trait]
impl ServerReflection for Reflection {
    type ServerReflectionInfoStream =
        Pin<Box<dyn Stream<Item = Result<v1::ServerReflectionResponse, Status>> + Send>>;

    async fn server_reflection_info(
        &self,
        request: Request<Streaming<v1::ServerReflectionRequest>>,
    ) -> Result<Response<Self::ServerReflectionInfoStream>, Status> {
        probe::reached(PATH);
        Ok(Response::new(Box::pin(request.into_inner().map(|asked| asked.and_then(answer)))))
    }
}

/// The `v1alpha` reflection service, which forwards to `v1`. Both use the same messages.
#[derive(Clone)]
pub(super) struct Alpha(pub(super) ServerReflectionServer<Reflection>);

impl NamedService for Alpha {
    const NAME: &'static str = v1alpha::server_reflection_server::SERVICE_NAME;
}

impl Service<http::Request<Body>> for Alpha {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<http::Request<Body>>::poll_ready(&mut self.0, cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if request.uri().path() == ALPHA_PATH {
            probe::reached(ALPHA_PATH);
            *request.uri_mut() = Uri::from_static(PATH);
        }
        self.0.call(request)
    }
}

fn answer(asked: v1::ServerReflectionRequest) -> Result<v1::ServerReflectionResponse, Status> {
    let Some(question) = &asked.message_request else {
        return Err(ProtocolError::EmptyReflection.into());
    };
    let Protos { files, symbols } = protos();
    let told = match question {
        MessageRequest::ListServices(_) => {
            let service = SERVICES.map(|name| v1::ServiceResponse { name: name.to_owned() }).into();
            MessageResponse::ListServicesResponse(v1::ListServiceResponse { service })
        }
        MessageRequest::FileByFilename(name) => {
            files.get(name).map_or_else(|| not_found("file"), with_imports)
        }
        MessageRequest::FileContainingSymbol(name) => {
            symbols.get(name).map_or_else(|| not_found("symbol"), with_imports)
        }
        // No message has extensions.
        MessageRequest::FileContainingExtension(_) => not_found("extension"),
        MessageRequest::AllExtensionNumbersOfType(name) if symbols.contains_key(name) => {
            MessageResponse::AllExtensionNumbersResponse(v1::ExtensionNumberResponse {
                base_type_name: name.clone(),
                extension_number: Vec::new(),
            })
        }
        MessageRequest::AllExtensionNumbersOfType(_) => not_found("type"),
    };
    Ok(v1::ServerReflectionResponse {
        valid_host: asked.host.clone(),
        original_request: Some(asked),
        message_response: Some(told),
    })
}

fn not_found(what: &str) -> MessageResponse {
    MessageResponse::ErrorResponse(v1::ErrorResponse {
        error_code: Code::NotFound.into(),
        error_message: format!("{what} not found"),
    })
}

/// Builds a response with `file` followed by its transitive imports.
fn with_imports(file: &FileDescriptor) -> MessageResponse {
    let mut files = vec![file.clone()];
    let mut file_descriptor_proto = Vec::new();
    while let Some(next) = files.get(file_descriptor_proto.len()).cloned() {
        file_descriptor_proto.push(next.encode_to_vec());
        for import in next.dependencies() {
            if !files.contains(&import) {
                files.push(import);
            }
        }
    }
    MessageResponse::FileDescriptorResponse(v1::FileDescriptorResponse { file_descriptor_proto })
}

/// The proto files that clients may request.
struct Protos {
    /// Files by file name.
    files: BTreeMap<String, FileDescriptor>,
    /// Files by the full name of each symbol that they declare.
    symbols: BTreeMap<String, FileDescriptor>,
}

/// Returns the proto index, building it on first use.
fn protos() -> &'static Protos {
    static PROTOS: OnceLock<Protos> = OnceLock::new();
    PROTOS.get_or_init(|| {
        let mut pool = DescriptorPool::new();
        for set in [mettle_api::DESCRIPTORS, v1::FILE_DESCRIPTOR_SET, v1alpha::FILE_DESCRIPTOR_SET]
        {
            pool.decode_file_descriptor_set(set).expect("the embedded descriptors are valid");
        }
        let mut files: BTreeMap<String, FileDescriptor> =
            pool.files().map(|file| (file.name().to_owned(), file)).collect();
        let mut symbols = symbols(&pool);
        files.retain(|_, file| file.package_name() != PEER_PACKAGE);
        symbols.retain(|_, file| file.package_name() != PEER_PACKAGE);
        Protos { files, symbols }
    })
}

fn symbols(pool: &DescriptorPool) -> BTreeMap<String, FileDescriptor> {
    let mut symbols = BTreeMap::new();
    let mut add = |name: &str, file: FileDescriptor| {
        symbols.insert(name.to_owned(), file);
    };
    for service in pool.services() {
        add(service.full_name(), service.parent_file());
        for method in service.methods() {
            add(method.full_name(), service.parent_file());
        }
    }
    for message in pool.all_messages() {
        add(message.full_name(), message.parent_file());
        for field in message.fields() {
            add(field.full_name(), message.parent_file());
        }
        for oneof in message.oneofs() {
            add(oneof.full_name(), message.parent_file());
        }
    }
    for choice in pool.all_enums() {
        add(choice.full_name(), choice.parent_file());
        for value in choice.values() {
            add(value.full_name(), choice.parent_file());
        }
    }
    symbols
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_symbol_is_indexed_except_in_the_peer_protocol() {
        let index = protos();
        for (symbol, package) in [
            ("etcdserverpb.KV", Some("etcdserverpb")),
            ("etcdserverpb.KV.Range", Some("etcdserverpb")),
            ("etcdserverpb.WatchRequest.request_union", Some("etcdserverpb")),
            ("mvccpb.KeyValue", Some("mvccpb")),
            ("mvccpb.KeyValue.key", Some("mvccpb")),
            ("mvccpb.Event.EventType", Some("mvccpb")),
            ("grpc.reflection.v1.ServerReflection", Some("grpc.reflection.v1")),
            ("grpc.reflection.v1alpha.ServerReflection", Some("grpc.reflection.v1alpha")),
            ("mettle.peer.v1.Peer", None),
            ("KV", None),
        ] {
            let file = index.symbols.get(symbol);
            assert_eq!(file.map(FileDescriptor::package_name), package, "{symbol}");
        }
        assert!(index.symbols.values().all(|file| index.files.contains_key(file.name())));
        assert!(index.files.values().all(|file| file.package_name() != PEER_PACKAGE));
    }
}
