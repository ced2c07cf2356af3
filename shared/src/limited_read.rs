//! Reads files of the user, up to a limit.

use std::io::{self, Read};

/// Returns all bytes of `source`.
///
/// # Errors
/// It cannot be read, or has more than `limit` bytes. The limit is a multiple of 1 KiB.
pub fn read_bytes(source: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    // One byte above the limit shows that there are too many.
    let mut source = source.take(limit.saturating_add(1));
    source.read_to_end(&mut bytes)?;
    if source.limit() > 0 {
        return Ok(bytes);
    }
    let size = if limit.is_multiple_of(1 << 20) {
        format!("{} MiB", limit >> 20)
    } else {
        format!("{} KiB", limit >> 10)
    };
    Err(io::Error::other(format!("larger than {size}")))
}

/// Returns the text of `source`.
///
/// # Errors
/// As for [`read_bytes`], or it is not UTF-8.
pub fn read_text(source: impl Read, limit: u64) -> io::Result<String> {
    let bytes = read_bytes(source, limit)?;
    String::from_utf8(bytes)
        .map_err(|_| io::Error::other("it is not valid UTF-8; save it as UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_may_be_as_large_as_the_limit() {
        let read = |length, limit| read_text(io::repeat(b'a').take(length), limit);
        assert_eq!(read(2_048, 2_048).unwrap().len(), 2_048);
        assert_eq!(read(2_049, 2_048).unwrap_err().to_string(), "larger than 2 KiB");
        assert_eq!(read(u64::MAX, 1 << 20).unwrap_err().to_string(), "larger than 1 MiB");
    }

    #[test]
    fn bytes_need_not_be_text() {
        let utf_16 = [0xff, 0xfe, b'a', 0];
        assert_eq!(read_bytes(&utf_16[..], 1_024).unwrap(), utf_16);
        assert!(read_text(&utf_16[..], 1_024).unwrap_err().to_string().contains("not valid UTF-8"));
    }
}
