//! Divides work among shards.

/// Returns the items that belong to a shard.
pub(crate) fn share<T>(all: impl IntoIterator<Item = T>, (number, count): (u64, u64)) -> Vec<T> {
    all.into_iter().skip(number as usize - 1).step_by(count as usize).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_item_belongs_to_one_shard() {
        let shares = [1, 2, 3].map(|number| share(0..5, (number, 3)));
        assert_eq!(shares, [vec![0, 3], vec![1, 4], vec![2]]);
    }
}
