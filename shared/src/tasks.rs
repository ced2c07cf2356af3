//! Tasks that are aborted on drop, and watch channels between tasks.

use futures::future::BoxFuture;
use std::future::Future;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle};

/// Handle of a task; dropping it aborts the task.
#[derive(Debug)]
pub struct AbortOnDrop<T> {
    handle: JoinHandle<T>,
}

impl<T: Send + 'static> AbortOnDrop<T> {
    /// Spawns `future`.
    pub fn spawn(future: impl Future<Output = T> + Send + 'static) -> Self {
        // tokio's code for a task is compiled for each type of future: some kilobytes, sixty times.
        let future: BoxFuture<'static, T> = Box::pin(future);
        Self { handle: tokio::spawn(future) }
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

/// Waits until one of `tasks` has ended for any reason and returns its index; never completes if there are
/// none.
pub async fn join_any(tasks: &mut [AbortOnDrop<()>]) -> usize {
    if tasks.is_empty() {
        return std::future::pending().await;
    }
    let joins = tasks.iter_mut().map(|task| Box::pin(task.join()));
    let (_, index, _) = futures::future::select_all(joins).await;
    index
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
