//! The pipes through which a worker splices bulk data.
//!
//! The kernel counts their capacity for the user, and beyond `fs.pipe-user-pages-soft` other programs of that user get tiny pipes. So
//! there are few. With none left, data is copied.

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::unistd::{SysconfVar, sysconf};
use std::os::fd::OwnedFd;

/// Capacity of a pipe: the default of `fs.pipe-max-size`.
pub(super) const PIPE_SIZE: usize = 1 << 20;
/// Limit of the pipes of all workers.
const MAX_PIPES: usize = 128;
/// The default of `fs.pipe-user-pages-soft`.
const DEFAULT_USER_PAGES: usize = 16_384;

/// Number of pipes that may exist.
#[derive(Debug, Clone, Copy)]
pub(super) struct PipeBudget(pub(super) usize);

impl PipeBudget {
    /// Returns half of what the kernel allows this user, and at most one pipe for 64 of `max_files`.
    pub(super) fn of_this_host(max_files: u64) -> Self {
        let setting = std::fs::read_to_string("/proc/sys/fs/pipe-user-pages-soft").ok();
        let pages = setting.and_then(|text| text.trim().parse().ok()).unwrap_or(DEFAULT_USER_PAGES);
        let page_size = sysconf(SysconfVar::PAGE_SIZE).ok().flatten();
        let page_size = page_size.and_then(|size| usize::try_from(size).ok()).unwrap_or(4_096);
        // 0 stands for no limit.
        let bytes = if pages == 0 { usize::MAX } else { pages.saturating_mul(page_size) / 2 };
        let by_files = usize::try_from(max_files / 64).unwrap_or(usize::MAX);
        Self((bytes / PIPE_SIZE).min(by_files).min(MAX_PIPES))
    }

    /// Returns the part of one of `workers`.
    pub(super) fn divided_by(self, workers: usize) -> Self {
        Self(self.0 / workers.max(1))
    }

    /// Returns the number of files that all pipes take.
    pub(super) const fn files(self) -> u64 {
        2 * self.0 as u64
    }
}

/// A pipe with the number of bytes in it.
#[derive(Debug)]
pub(super) struct Pipe {
    pub(super) read_end: OwnedFd,
    pub(super) write_end: OwnedFd,
    pub(super) length: usize,
}

impl Pipe {
    fn open() -> Option<Self> {
        let (read_end, write_end) =
            nix::unistd::pipe2(OFlag::O_NONBLOCK | OFlag::O_CLOEXEC).ok()?;
        // Beyond `fs.pipe-user-pages-soft` this is refused, and the pipe works with the size it has.
        let _ = fcntl(&write_end, FcntlArg::F_SETPIPE_SZ(PIPE_SIZE.try_into().ok()?));
        Some(Self { read_end, write_end, length: 0 })
    }
}

/// The pipes of one worker; they are made when they are needed.
#[derive(Debug)]
pub(super) struct Pipes {
    budget: PipeBudget,
    taken: usize,
    free: Vec<Pipe>,
}

impl Pipes {
    pub(super) const fn new(budget: PipeBudget) -> Self {
        Self { budget, taken: 0, free: Vec::new() }
    }

    /// Returns whether connections hold half of them.
    pub(super) const fn are_scarce(&self) -> bool {
        self.taken >= self.budget.0 / 2
    }

    /// Returns an empty pipe.
    pub(super) fn take(&mut self) -> Option<Pipe> {
        if self.taken >= self.budget.0 {
            return None;
        }
        self.free.pop().or_else(Pipe::open).inspect(|_| self.taken += 1)
    }

    /// Takes a pipe back; one with data of a broken connection is closed.
    pub(super) fn give_back(&mut self, pipe: Pipe) {
        self.taken = self.taken.saturating_sub(1);
        if pipe.length == 0 {
            self.free.push(pipe);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pipes_stay_within_the_budget_and_come_back_empty() {
        let mut pipes = Pipes::new(PipeBudget(4));
        let take = || Some((pipes.are_scarce(), pipes.take()?));
        let (scarce, mut taken): (Vec<_>, Vec<_>) = std::iter::from_fn(take).unzip();
        assert_eq!(scarce, [false, false, true, true]);
        taken[0].length = 1;
        taken.drain(..3).for_each(|pipe| pipes.give_back(pipe));
        assert!(!pipes.are_scarce());
        let again = std::iter::from_fn(|| pipes.take()).map(|pipe| pipe.length);
        assert_eq!(again.collect::<Vec<_>>(), [0; 3]);
    }
}
