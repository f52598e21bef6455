//! Files and directories on the simulated disk.
#![allow(unsafe_code, reason = "maps a file")]

use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::program::{program, scenario};

#[test]
fn files_and_directories_behave_as_on_linux() {
    program(1, |node| {
        fs::create_dir_all(node.data_dir().join("a/b"))?;
        fs::write("a/b/one", "hello")?;
        File::options().append(true).open("/data/a/../a/b/one")?.write_all(b" world")?;
        fs::rename("a/b/one", "a/two")?;
        fs::copy("a/two", "a/three")?;
        let mut names: Vec<_> = fs::read_dir("a")?
            .map(|entry| entry.map(|it| it.file_name()))
            .collect::<Result<_, _>>()?;
        names.sort();
        assert_eq!(names, ["b", "three", "two"]);
        assert_eq!(fs::canonicalize("a/two")?, Path::new("/data/a/two"));
        let (mut file, mut text) =
            (File::options().read(true).write(true).open("a/three")?, String::new());
        file.write_all_at(b"W", 6)?;
        file.set_len(9)?;
        file.seek(SeekFrom::End(-3))?;
        file.read_to_string(&mut text)?;
        assert_eq!((&*text, fs::metadata("a/two")?.len()), ("Wor", 11));
        file.try_lock()?;
        assert!(matches!(File::open("a/three")?.try_lock(), Err(TryLockError::WouldBlock)));
        assert_eq!(File::create_new("a/two").unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(File::create("none/x").unwrap_err().kind(), ErrorKind::NotFound);
        assert_eq!(fs::remove_dir("a").unwrap_err().kind(), ErrorKind::DirectoryNotEmpty);
        fs::remove_dir_all("a")?;
        assert_eq!(fs::read_dir(".")?.count(), 0);
        Ok(())
    })
    .run();
}

#[test]
fn each_node_has_its_own_disk() {
    program(3, |node| {
        fs::write("id", node.to_string())?;
        sleep(Duration::from_secs(1));
        assert_eq!(fs::read_to_string("id")?, node.to_string());
        Ok(())
    })
    .run();
}

#[test]
fn a_power_loss_keeps_only_what_is_synced() {
    let fault = "[[fault]]\nkind = 'power_loss'\nkeep = 'none'\nat = '1s'\nfor = '1s'";
    program(1, |_| {
        if !fs::exists("synced")? {
            let mut file = File::create("synced")?;
            file.write_all(b"kept")?;
            file.sync_data()?;
            File::open(".")?.sync_all()?;
            file.write_all(b", lost")?;
            File::create("unnamed")?.sync_all()?;
            sleep(Duration::from_mins(1));
        }
        assert_eq!((&*fs::read_to_string("synced")?, fs::exists("unnamed")?), ("kept", false));
        Ok(())
    })
    .scenario(&scenario(1, fault))
    .run();
}

#[test]
fn disk_faults_reach_the_program() {
    let faults = "[[fault]]\nkind = 'sync_error'\nat = '1s'\n[[fault]]\nkind = 'disk_full'\nroom = 0\nat = '3s'\nfor = '2s'\n\
                  [[fault]]\nkind = 'stalled_disk'\nat = '6s'\nfor = '2s'";
    program(1, |_| {
        let (begun, mut file) = (std::time::Instant::now(), File::create("file")?);
        sleep(Duration::from_secs(2));
        assert_eq!(file.sync_data().unwrap_err().raw_os_error(), Some(libc::EIO));
        sleep(Duration::from_secs(2));
        assert_eq!(file.write_all(b"x").unwrap_err().kind(), ErrorKind::StorageFull);
        sleep(Duration::from_secs(3));
        file.write_all(b"x")?;
        assert!((7990..8010).contains(&begun.elapsed().as_millis()));
        Ok(())
    })
    .scenario(&scenario(1, faults))
    .run();
}

#[test]
fn a_read_only_mapping_sees_later_writes() {
    program(1, |_| {
        let file = File::create_new("file")?;
        file.write_all_at(b"old", 0)?;
        // SAFETY: the mapping is checked, stays within the file, and is never unmapped.
        unsafe {
            let bytes = libc::mmap(
                std::ptr::null_mut(),
                3,
                libc::PROT_READ,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            );
            assert_ne!(bytes, libc::MAP_FAILED);
            assert_eq!(&bytes.cast::<[u8; 3]>().read_volatile(), b"old");
            file.write_all_at(b"new", 0)?;
            assert_eq!(&bytes.cast::<[u8; 3]>().read_volatile(), b"new");
            assert_eq!(libc::mprotect(bytes, 3, libc::PROT_WRITE), -1);
        }
        Ok(())
    })
    .run();
}

#[test]
fn an_allowed_real_file_can_be_read_and_the_machine_is_hidden() {
    const MANIFEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    program(1, |_| {
        assert!(fs::read_to_string(MANIFEST)?.starts_with("[package]"));
        assert_eq!(fs::read("/proc/cpuinfo").unwrap_err().kind(), ErrorKind::NotFound);
        Ok(())
    })
    .allow_reading("Cargo.toml")
    .run();
}
