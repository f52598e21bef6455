//! Compiles the `.proto` files with protox, so that the build does not need `protoc`.

use std::fmt::Write as _;
use std::path::Path;

use prost::Message as _;

const PROTOS: [&str; 7] = [
    "mvccpb/kv.proto",
    "authpb/auth.proto",
    "etcdserverpb/rpc.proto",
    "v3lockpb/v3lock.proto",
    "v3electionpb/v3election.proto",
    "grpc/health/v1/health.proto",
    "mettle/peer/v1/peer.proto",
];

/// The packages of etcd's client API.
const CLIENT_PACKAGES: [&str; 3] = ["etcdserverpb", "v3lockpb", "v3electionpb"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = protox::compile(PROTOS, ["proto"])?;
    let descriptors = Path::new(&std::env::var("OUT_DIR")?).join("descriptors.bin");
    std::fs::write(descriptors, files.encode_to_vec())?;
    let mut variants = String::new();
    for file in files.file.iter().filter(|file| CLIENT_PACKAGES.contains(&file.package())) {
        for method in file.service.iter().flat_map(|service| &service.method) {
            let (name, input) = (method.name(), method.input_type().replace('.', "::"));
            let variant = format!("{name}(&'a crate{input})").replace("KV", "Kv");
            writeln!(variants, "    /// The `{name}` RPC.\n    {variant},")?;
        }
    }
    let about = "/// A request of etcd's client API, with one variant for each RPC.";
    let call = format!("{about}\n#[derive(Clone, Copy)]\npub enum Call<'a> {{\n{variants}}}\n");
    std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("call.rs"), call)?;
    tonic_prost_build::configure()
        .build_transport(false)
        .bytes(".")
        .btree_map(".grpc.health.v1")
        .message_attribute(".grpc.health.v1.HealthListRequest", "#[non_exhaustive]")
        .message_attribute(".grpc.health.v1.HealthListResponse", "#[non_exhaustive]")
        .codec_path("crate::codec::SmallBuffers")
        .compile_fds(files)?;
    make_optional("grpc.health.v1", "Health", "list")
}

/// Gives one method of a generated service trait a default body, so that implementations without it still compile.
/// tonic's `generate_default_stubs` would also remove the trait's associated stream types.
fn make_optional(
    package: &str,
    service: &str,
    method: &str,
) -> Result<(), Box<dyn std::error::Error>> {
    let path = Path::new(&std::env::var("OUT_DIR")?).join(format!("{package}.rs"));
    let mut code = std::fs::read_to_string(&path)?;
    let mut at = 0;
    for text in [&*format!("pub trait {service}:"), &format!("async fn {method}("), ";"] {
        at += code[at..].find(text).ok_or_else(|| format!("{package}.rs lacks `{text}`"))?;
    }
    code.replace_range(at..=at, r#" { drop(request); Err(tonic::Status::unimplemented("")) }"#);
    Ok(std::fs::write(path, code)?)
}
