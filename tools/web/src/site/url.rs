//! Percent-encoding for untrusted parts of a URL path.

use std::fmt::Write;

/// Percent-encodes one path segment. A node name such as `app@host` is left unchanged.
pub(crate) fn encode_segment(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'~' | b'@' | b':' => out.push(char::from(byte)),
            // A segment of only dots would be treated as a relative path.
            b'.' if text.bytes().any(|byte| byte != b'.') => out.push('.'),
            _ => {
                let _ = write!(out, "%{byte:02X}");
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_separators_and_dot_segments() {
        assert_eq!(encode_segment("app_a@127.0.0.1"), "app_a@127.0.0.1");
        assert_eq!(encode_segment("<0.9.0>"), "%3C0.9.0%3E");
        assert_eq!(encode_segment(".."), "%2E%2E");
        assert_eq!(encode_segment("a/b?c#d é"), "a%2Fb%3Fc%23d%20%C3%A9");
    }
}
