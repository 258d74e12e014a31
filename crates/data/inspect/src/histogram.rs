//! Arithmetic on Prometheus' histograms. They may come from a client, so no shape is assumed.

use proto::quoratepb::Histogram;

/// The durations that `now` has in addition to `earlier`.
pub(crate) fn since(now: Option<&Histogram>, earlier: Option<&Histogram>) -> Histogram {
    let mut rest = now.cloned().unwrap_or_default();
    if let Some(earlier) = earlier.filter(|earlier| earlier.bounds == rest.bounds && earlier.count <= rest.count) {
        rest.counts.iter_mut().zip(&earlier.counts).for_each(|(count, earlier)| *count -= earlier);
        rest.count -= earlier.count;
        rest.sum -= earlier.sum;
    }
    rest
}

/// The mean, or 0 without durations.
pub(crate) fn mean(histogram: &Histogram) -> f64 {
    if histogram.count > 0.0 { histogram.sum / histogram.count } else { 0.0 }
}

/// The duration that this share does not exceed, interpolated within its bucket. 0 without durations.
pub(crate) fn quantile(histogram: &Histogram, share: f64) -> f64 {
    let rank = share * histogram.count;
    if rank <= 0.0 {
        return 0.0;
    }
    let (mut lower, mut below) = (0.0, 0.0);
    for (&upper, &count) in histogram.bounds.iter().zip(&histogram.counts) {
        if count >= rank {
            return lower + (upper - lower) * (rank - below) / (count - below);
        }
        (lower, below) = (upper, count);
    }
    lower
}

/// Adds the count of a bucket. The series of one family are added up.
pub(crate) fn add_bucket(histogram: &mut Histogram, bound: f64, count: f64) {
    let at = histogram.bounds.partition_point(|&known| known < bound);
    if histogram.bounds.get(at) != Some(&bound) {
        histogram.bounds.insert(at, bound);
        histogram.counts.insert(at, 0.0);
    }
    histogram.counts[at] += count;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_of_a_difference_are_interpolated() {
        let of = |counts: [f64; 2], count, sum| Histogram { bounds: vec![1.0, 3.0], counts: counts.into(), count, sum };
        let rest = since(Some(&of([10.0, 18.0], 20.0, 50.0)), Some(&of([10.0, 10.0], 10.0, 5.0)));
        assert_eq!([quantile(&rest, 0.4), quantile(&rest, 0.99), mean(&rest)], [2.0, 3.0, 4.5]);
        assert_eq!([quantile(&Histogram::default(), 0.5), mean(&Histogram::default())], [0.0, 0.0]);
    }
}
