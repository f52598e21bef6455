//! Decides which words of a command stand for a file beside the system file.
//!
//! That such a file exists proves nothing: `store.db` may be left from a real run, and `client` may be a subcommand. So
//! the form of a word gives a first guess, and a run starts again if a program shows the guess to be wrong.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use super::{Context, Program};

/// Where a machine has the files beside the system file that a command names.
const APP: &str = "/app";

/// Whether each word is an input of its program, as far as runs have shown.
pub type Meanings = BTreeMap<String, bool>;

/// An argument that is also the name of a file beside the system file.
#[derive(Clone, Debug)]
pub struct FileWord {
    /// The argument as it is written.
    pub word: String,
    /// Whether the command has the file's simulated path in its place.
    pub is_input: bool,
    /// Whether the file is empty.
    pub is_empty: bool,
    /// The paths by which the program would use it.
    pub paths: Vec<PathBuf>,
}

impl Program {
    /// Returns whether the image has what a word would name in a container.
    fn is_in_image(&self, word: &str, is_program: bool) -> bool {
        let Some(image) = &self.image else { return false };
        let searched = self.env.get("PATH").filter(|_| is_program && !word.contains('/'));
        let directories = searched.or(self.directory.as_ref()).map_or("", String::as_str);
        let path = |directory: &str| image.root.join(directory.trim_start_matches('/')).join(word);
        directories.split(':').any(|directory| path(directory).symlink_metadata().is_ok())
    }

    /// Returns the word as the program gets it, and mounts its file if it stands for one.
    pub(super) fn place(&mut self, word: String, is_program: bool, context: &Context) -> String {
        let real = context.directory.join(&word);
        let file = real.metadata().ok().filter(|it| it.is_file() && Path::new(&word).is_relative());
        let Some(file) = file.filter(|_| !self.is_in_image(&word, is_program)) else { return word };
        let names = Path::new(&word).components().filter(|it| matches!(it, Component::Normal(_)));
        let path = Path::new(APP).join(names.collect::<PathBuf>());
        let shown = context.meanings.get(&word).copied();
        let is_input = if is_program {
            word.contains('/') || file.permissions().mode() & 0o111 != 0
        } else {
            shown.unwrap_or(word.contains(['.', '/']))
        };
        if !is_program && shown != Some(false) {
            // A host without a disk starts in the root.
            let directories = ["", ".", "/", self.directory.as_deref().unwrap_or("/data")];
            let paths = if is_input {
                vec![path.clone()]
            } else {
                directories.map(|it| Path::new(it).join(&word)).into()
            };
            let guess = FileWord { word: word.clone(), is_input, is_empty: file.len() == 0, paths };
            context.file_words.borrow_mut().push(guess);
        }
        if !is_input {
            return word;
        }
        let path = path.to_string_lossy().into_owned();
        self.mounts.insert(path.clone(), real);
        path
    }
}
