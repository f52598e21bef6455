//! The worker pool for many runs. Each worker thread waits for one child process at a time.
//!
//! All functions but [`each`] take results in input order, so that their outcome does not depend on the number of jobs.

use std::collections::BTreeMap;
use std::sync::{Mutex, mpsc};

/// Returns the default number of parallel runs.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Runs `work` on each item, starting them in order on up to `jobs` threads. `done` receives each index and result in
/// completion order and returns whether to start more. Items are produced lazily, as there may be very many.
pub fn each<I, R: Send>(
    items: I,
    jobs: usize,
    work: impl Fn(I::Item) -> R + Sync,
    mut done: impl FnMut(usize, R) -> bool,
) where
    I: IntoIterator<IntoIter: Send>,
{
    let items = items.into_iter();
    let most = items.size_hint().1.unwrap_or(usize::MAX).max(1);
    let left = Mutex::new(Some(items.enumerate()));
    let (left, work) = (&left, &work);
    let next = &|| left.lock().expect("lock not poisoned").as_mut()?.next();
    std::thread::scope(|scope| {
        // A worker waits until `done` has returned, which may stop the pool or make a run of its own.
        let (tx, rx) = mpsc::sync_channel(0);
        for _ in 0..jobs.clamp(1, most) {
            let tx = tx.clone();
            scope.spawn(move || {
                while let Some((place, item)) = next() {
                    let (handled, wait) = mpsc::channel::<()>();
                    if tx.send((place, work(item), handled)).is_err() {
                        break;
                    }
                    let _ = wait.recv();
                }
            });
        }
        drop(tx);
        for (place, result, _handled) in rx {
            if !done(place, result) {
                *left.lock().expect("lock not poisoned") = None;
            }
        }
    });
}

/// Like [`each`], but `done` gets the results in the order of the items, and none after it has returned false.
///
/// `is_last` returns true for a result that makes all later items unnecessary. No new item is then started while the
/// earlier ones finish.
pub fn in_order<I, R: Send>(
    items: I,
    jobs: usize,
    work: impl Fn(I::Item) -> R + Sync,
    is_last: impl Fn(&R) -> bool,
    mut done: impl FnMut(R) -> bool,
) where
    I: IntoIterator<IntoIter: Send>,
{
    let (mut waiting, mut next, mut goes_on) = (BTreeMap::new(), 0, true);
    each(items, jobs, work, |index, result| {
        let needs_more = !is_last(&result);
        waiting.insert(index, result);
        while goes_on && let Some(result) = waiting.remove(&next) {
            goes_on = done(result);
            next += 1;
        }
        goes_on && needs_more
    });
}

/// Returns the first `Some` result in item order.
pub fn first<I, R: Send>(
    items: I,
    jobs: usize,
    work: impl Fn(I::Item) -> Option<R> + Sync,
) -> Option<R>
where
    I: IntoIterator<IntoIter: Send>,
{
    let mut first = None;
    in_order(items, jobs, work, Option::is_some, |result| {
        first = result;
        first.is_none()
    });
    first
}

/// Returns the results of all items, in item order. No item is started after an error.
pub fn try_all<I, R: Send, E: Send>(
    items: I,
    jobs: usize,
    work: impl Fn(I::Item) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E>
where
    I: IntoIterator<IntoIter: Send>,
{
    let mut results = Vec::new();
    in_order(items, jobs, work, Result::is_err, |result| {
        results.push(result);
        true
    });
    results.into_iter().collect()
}

/// Returns the results of all items, in item order.
pub fn all<I, R: Send>(items: I, jobs: usize, work: impl Fn(I::Item) -> R + Sync) -> Vec<R>
where
    I: IntoIterator<IntoIter: Send>,
{
    let Ok(results) = try_all(items, jobs, |item| Ok::<_, std::convert::Infallible>(work(item)));
    results
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_job_starts_no_item_while_a_result_is_handled() {
        let started = std::sync::atomic::AtomicUsize::new(0);
        let work = |_| started.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        each(0..200, 1, work, |place, _| {
            std::thread::yield_now();
            assert_eq!(started.load(std::sync::atomic::Ordering::SeqCst), place + 1);
            true
        });
    }

    #[test]
    fn the_first_result_is_that_of_the_first_item_even_if_it_ends_last() {
        let later_has_ended = std::sync::Barrier::new(2);
        let work = |item: u32| {
            if item < 2 {
                later_has_ended.wait();
            }
            Some(item)
        };
        assert_eq!(first(0..100, 2, work), Some(0));
        assert_eq!(all(0..5, 3, |item| 2 * item), [0, 2, 4, 6, 8]);
    }

    #[test]
    fn every_item_is_worked_on_once() {
        let items: Vec<u64> = (0..100).collect();
        let mut seen = vec![0; 100];
        each(
            &items,
            4,
            |item| item * 2,
            |place, double| {
                assert_eq!(double, place as u64 * 2);
                seen[place] += 1;
                true
            },
        );
        assert_eq!(seen, vec![1; 100]);
    }

    #[test]
    fn the_pool_stops_when_done_returns_false() {
        let items = vec![(); 10_000];
        let mut ends = 0;
        each(
            &items,
            2,
            |()| (),
            |_, ()| {
                ends += 1;
                ends < 5
            },
        );
        assert!((5..10).contains(&ends), "{ends}");
    }
}
