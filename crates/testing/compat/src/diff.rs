//! Formats the differing part of two responses, truncated to about one screen.

use crate::response::Response;
use std::fmt::Debug;

/// The maximum number of characters shown per value.
const SHOWN: usize = 3_000;

/// Formats a value, truncated to [`SHOWN`] characters.
pub fn short(value: &impl Debug) -> String {
    truncate(value, SHOWN)
}

/// Formats a value, truncated to `limit` characters.
pub fn truncate(value: &impl Debug, limit: usize) -> String {
    let whole = format!("{value:?}");
    match whole.char_indices().nth(limit) {
        Some((end, _)) => format!("{} … ({} bytes in all)", &whole[..end], whole.len()),
        None => whole,
    }
}

/// Formats both responses. For lists of watch responses, shows only the first pair that differs.
pub fn difference(real: &Response, ours: &Response) -> String {
    if let (Response::Watch(left), Response::Watch(right)) = (real, ours) {
        let at = left.iter().zip(right).take_while(|(left, right)| left == right).count();
        return format!(
            "{} vs. {} responses; response {at} differs\netcd:    {}\nQuorate: {}",
            left.len(),
            right.len(),
            short(&left.get(at)),
            short(&right.get(at))
        );
    }
    format!("etcd:    {}\nQuorate: {}", short(real), short(ours))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::etcdserverpb::WatchResponse;

    #[test]
    fn only_what_differs_is_shown() {
        let watch = |ids: &[i64]| {
            let response = |&watch_id| WatchResponse { watch_id, ..WatchResponse::default() };
            Response::Watch(ids.iter().map(response).collect())
        };
        let message = difference(&watch(&[1, 2, 3]), &watch(&[1, 2]));
        assert!(message.starts_with("3 vs. 2 responses; response 2 differs"), "{message}");
        assert!(message.contains("watch_id: 3") && !message.contains("watch_id: 1,"), "{message}");
        let long = short(&"x".repeat(10_000));
        assert!(long.len() < SHOWN + 50 && long.ends_with("(10002 bytes in all)"), "{long}");
    }
}
