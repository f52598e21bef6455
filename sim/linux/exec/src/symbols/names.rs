//! Compares a requested name with a symbol.

use std::ffi::CStr;

/// Returns the string at an offset in a table.
pub(super) fn string_at(table: &[u8], offset: u32) -> Option<&[u8]> {
    Some(CStr::from_bytes_until_nul(table.get(offset as usize..)?).ok()?.to_bytes())
}

pub(super) fn matches(symbol: &[u8], name: &str) -> bool {
    matches!(symbol.strip_suffix(name.as_bytes()), Some([] | [.., b'/' | b'.' | b':']))
}

pub(super) fn matches_rust(symbol: &str, name: &str) -> bool {
    // Demangling every symbol would be slow.
    name.rsplit(':').all(|part| symbol.contains(part))
        && rustc_demangle::try_demangle(symbol)
            .is_ok_and(|path| matches(plain_path(&format!("{path:#}")).as_bytes(), name))
}

/// Turns `<a::B<T> as c::D>::e::<U>` into `a::B::e`.
fn plain_path(path: &str) -> String {
    let (mut plain, mut depth) = (String::new(), 0_usize);
    for letter in path.trim_start_matches('<').replace("->", "").replace("::<", "<").chars() {
        match (letter, depth) {
            ('<', _) | (' ', 0) => depth += 1,
            ('>', _) => depth = depth.saturating_sub(1),
            (_, 0) => plain.push(letter),
            _ => {}
        }
    }
    plain
}
