//! Reads a Compose project, as `docker compose up` does, and turns its services into roles.
//!
//! | module | purpose |
//! |---|---|
//! | `project` | finds the files, and chooses the services by their profiles |
//! | `documents`, `yaml`, `long_syntax`, `merge` | combine the files, with `extends` and `include` |
//! | `reader`, `interpolate`, `env_file` | read files and variables, within limits |
//! | `service`, `mounts`, `keys`, `words` | say what a service runs, and reject what cannot be simulated |
//! | `stack`, `volumes`, `names`, `test_commands` | add the images, and make the roles |
//!
//! Where the specification is silent, this follows compose-go, the library of Docker Compose. A test compares the
//! result with that of `docker-compose config`. This crate exists only for `mettle`.
#![doc(hidden)]

mod documents;
mod env_file;
mod interpolate;
mod keys;
mod long_syntax;
mod merge;
mod mounts;
mod names;
mod project;
mod reader;
mod service;
mod stack;
mod test_commands;
mod volumes;
mod words;
mod yaml;

pub use project::{Project, usual_file};
pub use reader::Variables;
pub use stack::{IMAGES, open};
