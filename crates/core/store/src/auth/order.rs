//! The order of the permissions of a role.
//!
//! etcd appends a permission and sorts by key with Go's `sort.Sort`, which is not stable. The order of equal keys
//! matters: a later grant replaces the first permission with its key, but is added next to any other. So this module
//! moves the elements exactly as Go does since 1.19, with a pattern-defeating quicksort (Orson Peters, 2021).

use proto::authpb::Permission;

/// Go sorts up to this many elements by insertion, which is stable.
const SHORT_MAX: usize = 12;
/// From this length on, Go moves a single misplaced element by insertion.
const LONG_MIN: usize = 50;

/// Adds a permission to sorted ones.
pub(super) fn insert(permissions: &mut Vec<Permission>, new: Permission) {
    permissions.push(new);
    if permissions.len() >= LONG_MIN {
        return sort_stably(permissions);
    }
    let bad_splits_left = permissions.len().ilog2() + 1;
    quicksort(permissions, None, bad_splits_left);
}

fn sort_stably(part: &mut [Permission]) {
    part.sort_by(|one, other| one.key.cmp(&other.key));
}

/// Sorts fewer than [`LONG_MIN`] elements. `floor` is the key just before `part`.
fn quicksort<'a>(mut part: &'a mut [Permission], mut floor: Option<&'a [u8]>, mut bad_splits_left: u32) {
    let (mut was_balanced, mut was_partitioned) = (true, true);
    while part.len() > SHORT_MAX {
        if bad_splits_left == 0 {
            return heapsort(part);
        }
        if !was_balanced {
            scatter(part);
            bad_splits_left -= 1;
        }
        if was_balanced && was_partitioned && part.is_sorted_by_key(|permission| &permission.key) {
            return;
        }
        let length = part.len();
        let mut samples = [1, 2, 3].map(|quarter| length / 4 * quarter);
        samples.sort_by_key(|at| &part[*at].key);
        part.swap(0, samples[1]);
        let pivot = part[0].key.clone();
        if floor == Some(&pivot[..]) {
            let equal = partition(&mut part[1..], |key| key <= &pivot[..]).low;
            part = &mut part[1 + equal..];
            continue;
        }
        let Partition { low: below, unmoved } = partition(&mut part[1..], |key| key < &pivot[..]);
        part.swap(0, below);
        (was_balanced, was_partitioned) = (below.min(length - below) >= length / 8, unmoved);
        let (left, rest) = part.split_at_mut(below);
        let (middle, right) = rest.split_at_mut(1);
        let middle = Some(&middle[0].key[..]);
        if below < length - below {
            quicksort(left, floor, bad_splits_left);
            (part, floor) = (right, middle);
        } else {
            quicksort(right, middle, bad_splits_left);
            part = left;
        }
    }
    sort_stably(part);
}

struct Partition {
    /// The number of low elements.
    low: usize,
    /// Whether they were already at the front.
    unmoved: bool,
}

/// Hoare's partition.
fn partition(part: &mut [Permission], is_low: impl Fn(&[u8]) -> bool) -> Partition {
    let (mut low, mut high, mut unmoved) = (0, part.len(), true);
    while low < high {
        if is_low(&part[low].key) {
            low += 1;
        } else if !is_low(&part[high - 1].key) {
            high -= 1;
        } else {
            part.swap(low, high - 1);
            unmoved = false;
        }
    }
    Partition { low, unmoved }
}

/// Swaps the three middle elements with ones that a xorshift generator picks.
fn scatter(part: &mut [Permission]) {
    let length = part.len();
    let (middle, modulus) = (length / 4 * 2, 2u64 << length.ilog2());
    let mut random = length as u64;
    for at in middle - 1..=middle + 1 {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        part.swap(at, (random % modulus) as usize % length);
    }
}

fn heapsort(part: &mut [Permission]) {
    for root in (0..part.len() / 2).rev() {
        sift_down(part, root);
    }
    for end in (1..part.len()).rev() {
        part.swap(0, end);
        sift_down(&mut part[..end], 0);
    }
}

fn sift_down(heap: &mut [Permission], mut root: usize) {
    while let Some(left) = heap.get(2 * root + 1) {
        let child = 2 * root + 1 + usize::from(heap.get(2 * root + 2).is_some_and(|right| left.key < right.key));
        if heap[root].key >= heap[child].key {
            return;
        }
        heap.swap(root, child);
        root = child;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected checksum is that of the same loop in Go 1.26, with `append` and `sort.Sort`.
    #[test]
    fn equal_keys_are_ordered_as_by_go() {
        let (mut random, mut checksum) = (1u64, 0u64);
        for round in 0..2_000 {
            let mut permissions = Vec::new();
            for number in 0..55 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let key = vec![((random >> 33) % (2 + round % 30)).min(1 + round % 17) as u8].into();
                insert(&mut permissions, Permission { perm_type: number, key, ..Permission::default() });
            }
            checksum = permissions.iter().fold(checksum, |sum, next| sum.wrapping_mul(31) ^ next.perm_type as u64);
        }
        assert_eq!(checksum, 2_707_533_247_460_202_830);
    }

    /// Go's heapsort prefers the left one of two equal children, and leaves a parent above an equal child.
    #[test]
    fn a_part_with_too_many_bad_splits_is_sorted_by_heapsort() {
        let sorted = |keys: &str, sort: fn(&mut [Permission])| -> Vec<i32> {
            let permission = |(perm_type, key)| Permission { perm_type, key: vec![key].into(), ..Default::default() };
            let mut part: Vec<_> = (0..).zip(keys.bytes()).map(permission).collect();
            sort(&mut part);
            part.iter().map(|permission| permission.perm_type).collect()
        };

        assert_eq!(sorted("aaaa", heapsort), [1, 2, 3, 0]);
        assert_eq!(sorted("abb", heapsort), [0, 2, 1]);
        for keys in ["abcdefghijklmn", "nmlkjihgfedcba", "hcmafkdnbiglej"] {
            assert_eq!(sorted(keys, |part| quicksort(part, None, 0)), sorted(keys, sort_stably), "{keys}");
        }
    }
}
