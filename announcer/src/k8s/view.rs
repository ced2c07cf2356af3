//! Until when this process has heard of every change of Services and EndpointSlices.

use std::time::{Instant, SystemTime};
use tokio::sync::watch;

/// A moment at which both watches were open and an API server answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Confirmation {
    pub(crate) at: Instant,
    /// The same by the clock that other programs of this host report.
    pub(crate) wall_time: SystemTime,
}

/// The state of the two watches. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct ViewState {
    /// Written by the watch of Services.
    pub(crate) services_open: watch::Sender<bool>,
    /// Written by the watch of EndpointSlices.
    pub(crate) slices_open: watch::Sender<bool>,
    confirmation: watch::Sender<Option<Confirmation>>,
}

impl ViewState {
    /// Records that an API server has just answered. A watch that hangs has no error, so only that shows the view to be current.
    pub(crate) fn confirm(&self) {
        if self.is_open() {
            let now = Confirmation { at: Instant::now(), wall_time: SystemTime::now() };
            self.confirmation.send_replace(Some(now));
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        *self.services_open.borrow() && *self.slices_open.borrow()
    }

    pub(crate) fn last_confirmation(&self) -> Option<Confirmation> {
        *self.confirmation.borrow()
    }
}
