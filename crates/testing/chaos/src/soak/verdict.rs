//! Decides whether a resource grows.
//!
//! Segments and compactions make a saw-tooth, and backups and restarts make outliers. Neither moves the middle half of
//! the samples in a long enough part of the run. A leak does.

/// The lower and the upper quartile of some samples.
#[derive(Clone, Copy, Debug)]
pub struct Band {
    /// The lower quartile.
    pub low: u64,
    /// The upper quartile.
    pub high: u64,
}

/// The band of these samples, if there are any.
pub fn band(samples: &[u64]) -> Option<Band> {
    let mut sorted = samples.to_vec();
    sorted.sort_unstable();
    Some(Band { low: *sorted.get(sorted.len() / 4)?, high: sorted[sorted.len() * 3 / 4] })
}

/// Whether the last band lies above an earlier one by more than `tolerance`. `None` if there are fewer than two.
pub fn grows(bands: &[Option<Band>], tolerance: u64) -> Option<bool> {
    let mut bands = bands.iter().flatten();
    let last = bands.next_back()?;
    Some(last.low > bands.map(|band| band.high).min()? + tolerance)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on the 2,700 seconds after the warm-up of an hour.
    fn judge(value_at: impl Fn(u64) -> u64) -> bool {
        let samples: Vec<u64> = (0..2_700).step_by(5).map(value_at).collect();
        grows(&samples.chunks(180).map(band).collect::<Vec<_>>(), 16).unwrap()
    }

    fn saw_tooth(second: u64, period: u64) -> u64 {
        100 + 128 * (second % period) / period
    }

    #[test]
    fn a_saw_tooth_is_flat_in_every_phase() {
        for period in [50, 213, 450, 700, 900] {
            for phase in (0..period).step_by(7) {
                assert!(!judge(|second| saw_tooth(second + phase, period)), "period {period}, phase {phase}");
            }
        }
    }

    #[test]
    fn outliers_and_small_steps_are_flat() {
        assert!(!judge(|second| if second > 2_500 { 900 } else { 100 }));
        assert!(!judge(|second| if second < 200 { 1 } else { 100 }));
        assert!(!judge(|second| if second > 1_500 { 116 } else { 100 }));
    }

    #[test]
    fn leaks_grow() {
        assert!(judge(|second| 100 + second / 60));
        assert!(judge(|second| saw_tooth(second, 213) + second / 15), "below a saw-tooth");
        assert!(judge(|second| if second < 200 { 900 } else { 100 + second / 60 * 2 }), "after a peak");
        assert!(judge(|second| 100 + second.saturating_sub(1_800) / 10), "from a late start");
    }

    #[test]
    fn one_band_gives_no_verdict() {
        assert_eq!(grows(&[band(&[]), band(&[1]), band(&[])], 0), None);
    }
}
