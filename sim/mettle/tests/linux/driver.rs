//! Runs snippets on the real kernel and in the simulator, and compares their results.

use std::ffi::CString;
use std::io;
use std::path::{Path, PathBuf};

use crate::world::{M1, config, in_child, in_children, note, run};

/// A name, and a function that gets an empty directory.
pub(crate) type Snippet = (&'static str, fn(&Path) -> io::Result<String>);

/// Defines a test that compares the values of blocks. They run in order, on one thread of one process.
macro_rules! snippets {
    ($test:ident: $($name:ident |$directory:pat_param| $body:block)*) => {
        #[test]
        #[allow(unused_unsafe, reason = "only some snippets call libc")]
        fn $test() {
            // SAFETY: each snippet passes libc its own descriptors, and buffers of the stated sizes.
            $crate::driver::compare(&[$((stringify!($name), |$directory| Ok(format!("{:?}", unsafe { $body })))),*]);
        }
    };
}
pub(crate) use snippets;

/// Runs the snippets on Linux, and with two seeds in the simulator.
pub(crate) fn compare(snippets: &'static [Snippet]) {
    let [real, simulated @ ..] = in_children::<3>(|variant| {
        if variant == 0 {
            let root = scratch("linux");
            run_all(snippets, &root);
            return std::fs::remove_dir_all(root).unwrap();
        }
        run(config(variant as u64), async move |world| {
            world.start(M1, || {
                run_all(snippets, Path::new(mettle_libc::DATA_DIR));
                String::new()
            });
            world.wait(3_600_000_000_000, |_| !world.is_running(M1)).await;
        });
    });
    let real = retry_real(real, &simulated[0]);
    assert_eq!(real.len(), snippets.len());
    for simulated in simulated {
        let results = simulated.iter().map(String::as_str).chain(["still blocked"]);
        let different = real.iter().zip(results).filter(|(real, simulated)| real != simulated);
        let lines: Vec<_> = different
            .map(|(real, simulated)| format!("Linux:  {real}\nMettle: {simulated}"))
            .collect();
        assert!(lines.is_empty(), "\n{}", lines.join("\n"));
    }
}

/// Repeats variant 0, the real side, with longer waits while a result differs: a loaded machine may have been late.
pub(crate) fn retry_real(mut real: Vec<String>, simulated: &[String]) -> Vec<String> {
    for scale in [5, 25] {
        if real.iter().zip(simulated).all(|(real, simulated)| real == simulated) {
            break;
        }
        for ((real, simulated), again) in real.iter_mut().zip(simulated).zip(in_child(0, scale)) {
            if real != simulated {
                *real = again;
            }
        }
    }
    real
}

/// Creates an empty real directory, in which the umask applies.
pub(crate) fn scratch(name: &str) -> PathBuf {
    let path = format!("{}/{name}-{}", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    // A killed test may have had the same process id.
    if std::fs::exists(&path).unwrap() {
        std::fs::remove_dir_all(&path).unwrap();
    }
    std::fs::create_dir_all(&path).unwrap();
    let text = CString::new(&*path).unwrap();
    // SAFETY: both strings are NUL-terminated.
    let removed =
        checked(unsafe { libc::removexattr(text.as_ptr(), c"system.posix_acl_default".as_ptr()) });
    assert!(matches!(removed, Ok(_) | Err(libc::ENODATA | libc::EOPNOTSUPP)), "{removed:?}");
    path.into()
}

fn run_all(snippets: &[Snippet], root: &Path) {
    for (name, snippet) in snippets {
        let directory = root.join(name);
        std::fs::create_dir_all(&directory).unwrap();
        // An error on both sides would compare nothing, so a snippet returns an expected error as its value.
        let result = snippet(&directory)
            .unwrap_or_else(|error| format!("failed in {}: {error}", root.display()));
        note(format!("{name}: {result}"));
    }
}

/// Returns the result of a libc function, or its errno.
pub(crate) fn checked<T: Default + PartialOrd>(result: T) -> Result<T, i32> {
    if result < T::default() {
        Err(io::Error::last_os_error().raw_os_error().unwrap())
    } else {
        Ok(result)
    }
}
