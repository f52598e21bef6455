//! Parses the value of `--shard`.

/// Returns the shard's number, counted from 1, and the number of shards.
pub(crate) fn parse(text: &str) -> Result<(u64, u64), String> {
    let numbers =
        text.split_once('/').and_then(|(it, of)| Some((it.parse().ok()?, of.parse().ok()?)));
    numbers.filter(|(number, of)| (1..=*of).contains(number)).ok_or_else(|| {
        format!("invalid shard {text}: expected I/N with I from 1 to N, such as 1/4")
    })
}
