//! The warnings and errors of an import.

use types::text::printable;

/// Longest message. Messages quote names from the input.
const MAX_MESSAGE_LEN: usize = 1024;

/// Warnings and errors, in the order in which they were found.
#[derive(Debug, Default)]
pub struct Messages {
    lines: Vec<String>,
    has_error: bool,
}

impl Messages {
    /// Adds a difference from MetalLB, or a mistake that does not prevent the import.
    pub fn warn(&mut self, message: impl AsRef<str>) {
        self.lines.push(format!("warning: {}", printable(message.as_ref(), MAX_MESSAGE_LEN)));
    }

    /// Adds a reason why the input is unusable.
    pub fn error(&mut self, message: impl AsRef<str>) {
        self.lines.push(format!("error: {}", printable(message.as_ref(), MAX_MESSAGE_LEN)));
        self.has_error = true;
    }

    /// Returns one line for each message.
    #[must_use]
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    pub(super) const fn has_error(&self) -> bool {
        self.has_error
    }
}
