//! Checks that `src/generated` matches the `.proto` files. With `UPDATE_EXPECT=1`, it rewrites the files.
//!
//! The code is committed so that a build does not have to compile a protobuf compiler first.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs;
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

type Fallible<T = ()> = Result<T, Box<dyn std::error::Error>>;

#[test]
fn the_generated_code_is_current() -> Fallible {
    let committed = Path::new("src/generated");
    let fresh = Path::new(env!("CARGO_TARGET_TMPDIR")).join("generated-api");
    generate(if std::env::var_os("UPDATE_EXPECT").is_some() { committed } else { &fresh })?;
    if std::env::var_os("UPDATE_EXPECT").is_none() {
        let is_current = contents(committed)? == contents(&fresh)?;
        assert!(is_current, "run `UPDATE_EXPECT=1 cargo test -p mettle-api --features generate`");
    }
    Ok(())
}

fn contents(directory: &Path) -> Fallible<BTreeMap<OsString, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        files.insert(entry.file_name(), fs::read(entry.path())?);
    }
    Ok(files)
}

/// Replaces the contents of `out` with the code and the descriptors of the `.proto` files.
fn generate(out: &Path) -> Fallible {
    let files = protox::compile(PROTOS, ["proto"])?;
    if out.exists() {
        fs::remove_dir_all(out)?;
    }
    fs::create_dir_all(out)?;
    fs::write(out.join("descriptors.bin"), files.encode_to_vec())?;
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
    fs::write(out.join("call.rs"), call)?;
    tonic_prost_build::configure()
        .out_dir(out)
        .build_transport(false)
        .bytes(".")
        .btree_map(".grpc.health.v1")
        .message_attribute(".grpc.health.v1.HealthListRequest", "#[non_exhaustive]")
        .message_attribute(".grpc.health.v1.HealthListResponse", "#[non_exhaustive]")
        .codec_path("crate::codec::SmallBuffers")
        .compile_fds(files)?;
    make_optional(&out.join("grpc.health.v1.rs"), "Health", "list")
}

/// Gives one method of a generated service trait a default body, so that implementations without it still compile.
/// tonic's `generate_default_stubs` would also remove the trait's associated stream types.
fn make_optional(path: &Path, service: &str, method: &str) -> Fallible {
    let mut code = fs::read_to_string(path)?;
    let mut at = 0;
    for text in [&*format!("pub trait {service}:"), &format!("async fn {method}("), ";"] {
        at += code[at..].find(text).ok_or_else(|| format!("{} lacks `{text}`", path.display()))?;
    }
    code.replace_range(at..=at, r#" { drop(request); Err(tonic::Status::unimplemented("")) }"#);
    Ok(fs::write(path, code)?)
}
