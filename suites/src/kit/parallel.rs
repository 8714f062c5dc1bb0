//! Work on several threads.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Calls `each` with every item and its index, on up to `threads` threads, of which this is one. Returns the results in
/// the order of the items.
pub fn map_in_parallel<I: Sync, T: Send>(
    items: &[I],
    threads: usize,
    each: impl Fn(usize, &I) -> T + Sync,
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let take = || {
        let index = next.fetch_add(1, Ordering::Relaxed);
        Some((index, each(index, items.get(index)?)))
    };
    let work = || std::iter::from_fn(take).collect::<Vec<_>>();
    let mut all = std::thread::scope(|scope| {
        // This thread does the work of those that cannot be started.
        let spawn = |_| {
            std::thread::Builder::new()
                .spawn_scoped(scope, work)
                .inspect_err(|error| log::debug!("cannot start a thread: {error}"))
                .ok()
        };
        let others: Vec<_> = (1..threads.min(items.len())).filter_map(spawn).collect();
        let mut all = work();
        for other in others {
            // Going on would lose its results.
            all.extend(
                other
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            );
        }
        all
    });
    all.sort_unstable_by_key(|(index, _)| *index);
    all.into_iter().map(|(_, result)| result).collect()
}
