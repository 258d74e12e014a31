//! Loads memory into the processor's cache before it is needed.
//!
//! A large tree does not fit in the cache, and a descent waits for one miss after another. Independent loads overlap.

/// The size of a cache line.
const LINE_BYTES: usize = 64;
/// Longer buffers are rare, and a search needs little of them.
const BYTES_MAX: usize = 4 << 10;

/// Reads a byte of each cache line.
pub(super) fn warm(bytes: &[u8]) {
    std::hint::black_box(
        bytes[..bytes.len().min(BYTES_MAX)].iter().step_by(LINE_BYTES).fold(0, |sum, byte| sum ^ byte),
    );
}
