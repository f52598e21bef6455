//! Tests of unpacking: layers, links, formats and bad input.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;

use serde_json::json;
use sha2::{Digest as _, Sha256};
use tar::{EntryType, Header};

use super::*;

/// A path, a kind, and the contents or the target.
type Item<'a> = (&'a str, EntryType, &'a [u8]);

const FILE: EntryType = EntryType::Regular;

/// Writes the names as they are, which `tar` would refuse to do for some.
fn archive(items: &[Item<'_>]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for &(path, kind, bytes) in items {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0o4555);
        let contents = if kind == FILE { bytes } else { &[] };
        header.as_old_mut().linkname[..bytes.len() - contents.len()]
            .copy_from_slice(&bytes[contents.len()..]);
        header.set_size(contents.len() as u64);
        header.set_cksum();
        builder.append(&header, contents).unwrap();
    }
    builder.into_inner().unwrap()
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", manifest::hex(&Sha256::digest(bytes)))
}

struct Scratch(tempfile::TempDir);

impl Scratch {
    fn new() -> Scratch {
        Scratch(tempfile::tempdir().unwrap())
    }

    fn configuration(layers: &[Vec<u8>], settings: &serde_json::Value) -> Vec<u8> {
        let digests: Vec<String> = layers.iter().map(|layer| digest(layer)).collect();
        json!({"architecture": "amd64", "config": settings, "rootfs": {"diff_ids": digests}})
            .to_string()
            .into()
    }

    /// Writes an archive as `docker save` does.
    fn save(&self, layers: &[Vec<u8>], configuration: &[u8]) -> PathBuf {
        let names: Vec<String> =
            (0..layers.len()).map(|index| format!("{index}/layer.tar")).collect();
        let manifest = json!([{"Config": "config.json", "Layers": names}]).to_string();
        let mut items = vec![
            ("manifest.json", FILE, manifest.as_bytes()),
            ("config.json", FILE, configuration),
        ];
        items.extend(names.iter().zip(layers).map(|(name, layer)| (&**name, FILE, &**layer)));
        fs::write(self.0.path().join("image.tar"), archive(&items)).unwrap();
        self.0.path().join("image.tar")
    }

    fn open(&self, layers: &[Vec<u8>], settings: &serde_json::Value) -> io::Result<Image> {
        open_in(
            &self.save(layers, &Scratch::configuration(layers, settings)),
            &self.0.path().join("cache"),
        )
    }
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn later_layers_replace_remove_and_link_files() {
    let lower = archive(&[
        ("etc/passwd", FILE, b"root:x:0:0\ndb:x:999:999\n"),
        ("etc/group", FILE, b"db:x:70:\n"),
        ("usr/lib/gone", FILE, b""),
        ("usr/lib/kept", FILE, b"old"),
        ("lib", EntryType::Symlink, b"/usr/lib"),
        ("cache/deep/old", FILE, b""),
    ]);
    let upper = archive(&[
        ("lib/.wh.gone", FILE, b""),
        ("lib/kept", FILE, b"new"),
        ("usr/lib/twin", EntryType::Link, b"lib/kept"),
        ("cache/deep/new", FILE, b""),
        ("cache/.wh..wh..opq", FILE, b""),
    ]);
    let settings = json!({"User": "db:db", "Env": ["A=b=c"], "Cmd": null, "Volumes": {"/lib/data/": {}, "/tmp": {}, "/dev/shm": {}}});
    let scratch = Scratch::new();
    let image = scratch.open(&[lower, upper], &settings).unwrap();
    assert_eq!(names(&image.root.join("usr/lib")), ["kept", "twin"]);
    assert_eq!(fs::read(image.root.join("usr/lib/twin")).unwrap(), b"new");
    assert_eq!(names(&image.root.join("cache/deep")), ["new"]);
    assert_eq!((image.user, image.group, &*image.env["A"]), (999, Some(70), "b=c"));
    assert_eq!(image.access["/usr/lib/kept"], [0o4555, 0, 0]);
    assert_eq!(image.volumes, ["/usr/lib/data", "/tmp"]);
}

#[test]
fn no_path_or_link_reaches_outside_the_cache() {
    let scratch = Scratch::new();
    let outside = scratch.0.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("victim"), "intact").unwrap();
    let target = outside.as_os_str().as_encoded_bytes();
    let layer = archive(&[
        ("../../outside/climbed", FILE, b"x"),
        ("absolute", EntryType::Symlink, target),
        ("absolute/victim", FILE, b"x"),
        ("relative", EntryType::Symlink, b"../../outside"),
        ("relative/.wh.victim", FILE, b""),
        ("last", EntryType::Symlink, b"../../outside/victim"),
        ("last", FILE, b"x"),
    ]);
    scratch.open(&[layer], &json!({})).unwrap();
    for (item, error) in [
        (("stolen", EntryType::Link, &b"../../outside/victim"[..]), "No such file"),
        ((".wh...", FILE, b""), "no valid whiteout"),
    ] {
        let refused = scratch.open(&[archive(&[item])], &json!({})).unwrap_err().to_string();
        assert!(refused.contains(error), "{refused}");
    }
    assert_eq!(names(&outside), ["victim"]);
    assert_eq!(fs::read_to_string(outside.join("victim")).unwrap(), "intact");
}

#[test]
fn an_oci_layout_with_compressed_layers_shares_the_cache_of_its_archive() {
    let scratch = Scratch::new();
    let layers = [archive(&[("program", FILE, b"code")])];
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    compressed.write_all(&layers[0]).unwrap();
    let layout = scratch.0.path().join("layout");
    fs::create_dir_all(layout.join("blobs/sha256")).unwrap();
    let store = |bytes: &[u8]| {
        fs::write(layout.join("blobs").join(digest(bytes).replace(':', "/")), bytes).unwrap();
        json!({"digest": digest(bytes)})
    };
    let configuration = store(&Scratch::configuration(&layers, &json!({})));
    let manifest =
        json!({"config": configuration, "layers": [store(&compressed.finish().unwrap())]});
    let other = json!({"digest": "sha256:00", "platform": {"architecture": "arm64"}});
    let index = json!({"manifests": [other, store(manifest.to_string().as_bytes())]});
    fs::write(layout.join("index.json"), index.to_string()).unwrap();
    let image = open_in(&layout, &scratch.0.path().join("cache")).unwrap();
    assert_eq!(fs::read(image.root.join("program")).unwrap(), b"code");
    assert_eq!(scratch.open(&layers, &json!({})).unwrap().root, image.root);
}

#[test]
fn a_bad_image_is_named_and_leaves_nothing_in_the_cache() {
    let scratch = Scratch::new();
    let cache = scratch.0.path().join("cache");
    let error = |path: &Path| open_in(path, &cache).unwrap_err().to_string();
    let configuration = Scratch::configuration(&[archive(&[("a", FILE, b"1")])], &json!({}));
    assert!(
        error(&scratch.save(&[archive(&[("a", FILE, b"2")])], &configuration))
            .contains("layer 1: it does not have the digest")
    );
    assert!(
        names(&cache)
            .iter()
            .all(|name| Path::new(name).extension().is_some_and(|end| end == "lock"))
    );
    let for_arm = String::from_utf8(configuration).unwrap().replace("amd64", "arm64");
    assert!(error(&scratch.save(&[], for_arm.as_bytes())).contains("built for \"arm64\""));
    fs::write(scratch.0.path().join("text"), "no archive".repeat(100)).unwrap();
    assert!(error(&scratch.0.path().join("text")).contains("uncompressed tar archive"));
    let (_, remedy) = open(scratch.0.path(), "bitnami/redis:7").unwrap_err();
    assert!(remedy.contains("docker save -o bitnami+redis-7.tar bitnami/redis:7"), "{remedy}");
}

#[test]
fn a_zstd_layer_may_have_several_frames() {
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};
    let layer = archive(&[("program", FILE, b"code")]);
    let frame = |bytes: &[u8]| compress_to_vec(bytes, CompressionLevel::Uncompressed);
    let skippable = vec![0x50, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 7, 7];
    let stored = [frame(&layer[..512]), skippable, frame(&layer[512..])].concat();
    let scratch = Scratch::new();
    let saved = scratch.save(&[stored], &Scratch::configuration(&[layer], &json!({})));
    let image = open_in(&saved, &scratch.0.path().join("cache")).unwrap();
    assert_eq!(fs::read(image.root.join("program")).unwrap(), b"code");
}

#[test]
fn a_layer_may_end_with_the_last_byte_of_a_file() {
    let layer = archive(&[("a", FILE, b"text")])[..512 + 4].to_vec();
    let scratch = Scratch::new();
    let image = scratch.open(&[layer], &json!({})).unwrap();
    assert_eq!(fs::read(image.root.join("a")).unwrap(), b"text");
}
