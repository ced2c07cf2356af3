//! Returns free memory to the kernel.
//!
//! By itself glibc returns only the end of a heap. What a list of all Services or a takeover has needed for a moment lies between
//! what stays, and would be resident for good: a quarter of all memory with 10,000 Services.

#![allow(unsafe_code, reason = "nix does not wrap malloc_trim")]

use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(30);

/// Returns it twice a minute, and never ends.
pub async fn return_periodically() {
    loop {
        tokio::time::sleep(INTERVAL).await;
        return_to_kernel();
    }
}

fn return_to_kernel() {
    // SAFETY: it takes no pointer, and locks each heap as an allocation does.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
#[cfg(target_env = "gnu")]
mod tests {
    use super::return_to_kernel;

    fn resident_kibibytes() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        line.trim_end_matches("kB").trim().parse().unwrap()
    }

    #[test]
    fn memory_that_was_freed_between_what_stays_is_returned() {
        // Smaller than what gets a mapping of its own, and together far more than other tests allocate meanwhile.
        const BLOCK_KIBIBYTES: usize = 64;
        const BLOCKS: usize = 4_096;
        let mut blocks = Vec::from_iter((0..BLOCKS).map(|_| vec![1_u8; BLOCK_KIBIBYTES * 1024]));
        for block in blocks.iter_mut().step_by(2) {
            *block = Vec::new();
        }
        let before = resident_kibibytes();

        return_to_kernel();

        let returned = before.saturating_sub(resident_kibibytes());
        assert!(returned > BLOCKS * BLOCK_KIBIBYTES / 4, "{returned} KiB were returned");
        std::hint::black_box(blocks);
    }
}
