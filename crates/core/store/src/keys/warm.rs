//! Loads memory into the processor's cache before it is needed.
//!
//! A large tree does not fit in the cache, and a descent waits for one miss after another. Independent loads overlap.

/// The size of a cache line.
const LINE_BYTES: usize = 64;
/// Longer buffers are rare, and a search needs little of them.
const BYTES_MAX: usize = 4 << 10;

/// Reads a byte of each cache line of some buffers.
pub(super) fn warm_bytes<'a>(buffers: impl Iterator<Item = &'a [u8]>) {
    warm(buffers.map(|bytes| &bytes[..bytes.len().min(BYTES_MAX)]), LINE_BYTES, |byte| usize::from(*byte));
}

/// Reads every `step`th item of some slices. The loops do not depend on the length of each, because a mispredicted
/// jump would discard the loads after it.
pub(super) fn warm<'a, T: 'a>(slices: impl Iterator<Item = &'a [T]>, step: usize, read: impl Fn(&T) -> usize) {
    let mut slices: Vec<&[T]> = slices.collect();
    slices.retain(|slice| !slice.is_empty());
    let longest = slices.iter().map(|slice| slice.len()).max().unwrap_or(0);
    for at in (0..longest + step - 1).step_by(step) {
        load(slices.iter().map(|slice| read(&slice[at.min(slice.len() - 1)])));
    }
}

/// Evaluates the numbers, although nothing uses them.
pub(super) fn load(numbers: impl Iterator<Item = usize>) {
    std::hint::black_box(numbers.fold(0, |sum, number| sum ^ number));
}
