//! Runs snippets on the real kernel and in the simulator, and compares their results.

use std::io;
use std::path::Path;

use crate::world::{M1, config, in_children, note, run};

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
            let root = Path::new(env!("CARGO_TARGET_TMPDIR"))
                .join(format!("linux-{}", std::process::id()));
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
