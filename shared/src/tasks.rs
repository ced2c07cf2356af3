//! Named tasks and threads, and watch channels between tasks.

use futures::future::BoxFuture;
use std::future::Future;
use std::io;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinError, JoinHandle};
use tracing::Instrument;

/// Handle of a task; dropping it aborts the task.
#[derive(Debug)]
pub struct AbortOnDrop<T> {
    handle: JoinHandle<T>,
}

impl<T: Send + 'static> AbortOnDrop<T> {
    /// Spawns `future`. With the log level debug, its lines have `name`.
    pub fn spawn(name: &'static str, future: impl Future<Output = T> + Send + 'static) -> Self {
        Self { handle: tokio::spawn(with_task_span(name, future)) }
    }

    /// Aborts the task and waits until it is dropped.
    #[cfg(any(test, feature = "for-tests"))]
    pub async fn abort_and_wait(&mut self) {
        self.handle.abort();
        drop((&mut self.handle).await);
    }

    /// Returns whether the task has ended.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.handle.is_finished()
    }

    /// Waits for the task to complete.
    ///
    /// # Errors
    /// The task panicked or was aborted.
    pub async fn join(&mut self) -> Result<T, JoinError> {
        (&mut self.handle).await
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// Puts `future` into the span of a task.
pub fn with_task_span<T>(
    name: &'static str,
    future: impl Future<Output = T> + Send + 'static,
) -> BoxFuture<'static, T> {
    // Boxed, because tokio's code for a task is compiled for each type of future: some kilobytes, sixty times.
    Box::pin(future.instrument(span(name)))
}

fn span(name: &'static str) -> tracing::Span {
    tracing::debug_span!("task", name)
}

/// Gets the result of a thread; its sender is dropped if the thread panics.
pub type ThreadEnd<T> = oneshot::Receiver<T>;

/// Starts a thread with a runtime of its own for the future that `run` returns.
///
/// # Errors
/// The runtime or the thread cannot be created.
pub fn spawn_thread<F: Future<Output: Send + 'static>>(
    name: &'static str,
    run: impl FnOnce() -> F + Send + 'static,
) -> io::Result<ThreadEnd<F::Output>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    spawn_thread_without_runtime(name, move || runtime.block_on(async { run().await }))
}

/// The same for a function that needs no runtime.
///
/// # Errors
/// The thread cannot be started.
pub fn spawn_thread_without_runtime<T: Send + 'static>(
    name: &'static str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<ThreadEnd<T>> {
    let (ended_tx, ended_rx) = oneshot::channel();
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        // At process exit there may be no receiver any more.
        let _ = ended_tx.send(span(name).in_scope(run));
    })?;
    Ok(ended_rx)
}

/// Sends `value` if it differs from the last one, so that receivers wake up for changes only.
pub fn send_if_changed<T: PartialEq>(value_tx: &watch::Sender<T>, value: T) {
    value_tx.send_if_modified(|current| {
        let changed = *current != value;
        if changed {
            *current = value;
        }
        changed
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receivers_see_changes_only() {
        let (value_tx, mut value_rx) = watch::channel(1);
        send_if_changed(&value_tx, 1);
        assert!(!value_rx.has_changed().unwrap());
        send_if_changed(&value_tx, 2);
        assert!(value_rx.has_changed().unwrap());
        assert_eq!(*value_rx.borrow_and_update(), 2);
    }
}
