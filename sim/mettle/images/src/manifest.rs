//! Finds the configuration and the layers of an image, in Docker's manifest or in an OCI index.

use std::io;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

use crate::source::Source;

const ARCHITECTURE: &str = "amd64";
/// The deepest nesting of indexes, and the most layers.
const DEPTH_MAX: u32 = 4;
const LAYERS_MAX: usize = 256;

/// The part of a configuration that says how to run the image. Docker writes `null` for much of it.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Settings {
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) cmd: Option<Vec<String>>,
    pub(crate) env: Option<Vec<String>>,
    pub(crate) user: Option<String>,
    pub(crate) working_dir: Option<String>,
    pub(crate) volumes: Option<serde_json::Map<String, serde_json::Value>>,
    pub(crate) stop_signal: Option<String>,
    pub(crate) healthcheck: Option<Health>,
}

/// The times are in nanoseconds.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Health {
    pub(crate) test: Option<Vec<String>>,
    pub(crate) interval: Option<u64>,
    pub(crate) timeout: Option<u64>,
}

#[derive(Deserialize)]
struct Configuration {
    architecture: String,
    config: Option<Settings>,
    rootfs: Layers,
}

#[derive(Deserialize)]
struct Layers {
    /// The digest of each, uncompressed.
    diff_ids: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerManifest {
    config: String,
    layers: Vec<String>,
}

/// An OCI index, or the manifest of one image.
#[derive(Default, Deserialize)]
#[serde(default)]
struct OciManifest {
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
}

#[derive(Deserialize)]
struct Platform {
    architecture: String,
}

impl Descriptor {
    fn file(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }
}

pub(crate) struct Manifest {
    /// The SHA-256 of the configuration in hex, which covers the layers too.
    pub(crate) id: String,
    /// The file and the digest of each layer, lowest first.
    pub(crate) layers: Vec<(String, String)>,
    pub(crate) settings: Settings,
}

pub(crate) fn hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> io::Result<T> {
    serde_json::from_slice(bytes)
        .map_err(|error| io::Error::other(format!("{name:?} is invalid: {error}")))
}

fn only<T>(mut images: Vec<T>) -> io::Result<T> {
    match (images.pop(), images.len()) {
        (Some(image), 0) => Ok(image),
        (None, _) => Err(io::Error::other(format!("it has no image for {ARCHITECTURE}"))),
        (_, others) => {
            Err(io::Error::other(format!("it has {} images: save one alone", others + 1)))
        }
    }
}

fn of_oci(source: &Source, name: &str, depth: u32) -> io::Result<DockerManifest> {
    let OciManifest { mut manifests, config, layers } = parse(name, &source.read_small(name)?)?;
    if let Some(config) = config {
        return Ok(DockerManifest {
            config: config.file(),
            layers: layers.iter().map(Descriptor::file).collect(),
        });
    }
    if depth == DEPTH_MAX {
        return Err(io::Error::other("its indexes are nested too deeply"));
    }
    manifests.retain(|image| {
        image.platform.as_ref().is_none_or(|platform| platform.architecture == ARCHITECTURE)
    });
    // An image is listed once for each of its tags.
    manifests.dedup_by(|one, other| one.digest == other.digest);
    of_oci(source, &only(manifests)?.file(), depth + 1)
}

impl Manifest {
    pub(crate) fn read(source: &Source) -> io::Result<Manifest> {
        let DockerManifest { config, layers } = if source.has("manifest.json") {
            only(parse("manifest.json", &source.read_small("manifest.json")?)?)?
        } else {
            of_oci(source, "index.json", 0)?
        };
        let bytes = source.read_small(&config)?;
        let Configuration { architecture, config: settings, rootfs } = parse(&config, &bytes)?;
        let problem = if architecture != ARCHITECTURE {
            format!("it is built for {architecture:?}, and not for {ARCHITECTURE}")
        } else if layers.len() != rootfs.diff_ids.len() {
            "its manifest and its configuration list different layers".to_owned()
        } else if layers.len() > LAYERS_MAX {
            format!("it has more than {LAYERS_MAX} layers")
        } else {
            return Ok(Manifest {
                id: hex(&Sha256::digest(&bytes)),
                layers: layers.into_iter().zip(rootfs.diff_ids).collect(),
                settings: settings.unwrap_or_default(),
            });
        };
        Err(io::Error::other(problem))
    }
}
