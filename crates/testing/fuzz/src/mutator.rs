//! Seeded random mutations of inputs.

use fastrand::Rng;

/// Boundary values for lengths and counts.
const BOUNDARIES: [u64; 10] = [0, 1, 2, 0x7f, 0x80, 0xff, 0xffff, 0x7fff_ffff, 0xffff_ffff, u64::MAX];

/// `bytes` with one to four mutations.
pub fn mutate(rng: &mut Rng, bytes: &[u8], others: &[Vec<u8>]) -> Vec<u8> {
    let mut mutated = bytes.to_vec();
    for _ in 0..=rng.usize(..4) {
        mutate_once(rng, &mut mutated, others);
    }
    mutated
}

fn mutate_once(rng: &mut Rng, bytes: &mut Vec<u8>, others: &[Vec<u8>]) {
    if bytes.is_empty() {
        bytes.push(rng.u8(..));
        return;
    }
    let at = rng.usize(..bytes.len());
    match rng.usize(..7) {
        0 => bytes[at] ^= 1 << rng.usize(..8),
        1 => bytes[at] = rng.u8(..),
        2 => {
            // A boundary value of random width and byte order.
            let number = BOUNDARIES[rng.usize(..BOUNDARIES.len())];
            let width = [1, 2, 4, 8][rng.usize(..4)];
            let little_endian = number.to_le_bytes();
            let mut number = little_endian[..width].to_vec();
            if rng.usize(..2) == 0 {
                number.reverse();
            }
            let width = width.min(bytes.len() - at);
            bytes[at..at + width].copy_from_slice(&number[..width]);
        }
        3 => bytes.truncate(at),
        4 => {
            let until = at + rng.usize(..=bytes.len() - at);
            bytes.drain(at..until);
        }
        5 => {
            let until = at + rng.usize(..=(bytes.len() - at).min(64));
            let part = bytes[at..until].to_vec();
            bytes.splice(at..at, part);
        }
        _ => {
            let other = &others[rng.usize(..others.len())];
            let from = rng.usize(..=other.len());
            bytes.truncate(at);
            bytes.extend_from_slice(&other[from..]);
        }
    }
}
