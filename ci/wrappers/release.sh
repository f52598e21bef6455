#!/bin/sh
# Cargo hashes the path of a wrapper into its file names. With its own copy of this script, a release shares the
# dependencies in the target directory, but not the artifacts of the workspace's crates.
exec "$@"
