//! Finds where the files of two runs that should be identical differ.

use std::io::{self, BufRead as _, BufReader, Read};

/// Returns the number of the first line that differs, and that line of each file that has it.
pub fn first_difference(files: [impl Read; 2]) -> io::Result<Option<(u64, [Option<String>; 2])>> {
    let ([mut one, mut other], mut line) = (files.map(|it| BufReader::new(it).split(b'\n')), 1);
    loop {
        match [one.next().transpose()?, other.next().transpose()?] {
            [None, None] => return Ok(None),
            [one, other] if one == other => line += 1,
            pair => {
                let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
                return Ok(Some((line, pair.map(|it| it.map(text)))));
            }
        }
    }
}
