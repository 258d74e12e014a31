//! The end of a cluster token, with which a restored cluster names a member of each cluster whose place it has taken.
//!
//! The token is in the settings of every member, also of those that join later, and any build accepts it.

const MARK: &str = "-replaces-";
/// Each replacement passes the earlier ones on.
const REPLACED_MAX: usize = 8;

/// The `token` for a cluster that takes the place of those with these members, of which the latest is first.
pub fn replacing(token: &str, member_ids: &[u64]) -> String {
    member_ids.iter().take(REPLACED_MAX).fold(token.to_owned(), |token, id| format!("{token}{MARK}{id:x}"))
}

/// The ids that [`replacing`] has added to this token.
pub fn replaced_members(token: &str) -> Vec<u64> {
    token.split(MARK).skip(1).filter_map(|id| u64::from_str_radix(id, 16).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_names_the_latest_replaced_members() {
        let plain = "restored-from-ab-7-0";
        assert_eq!(replacing(plain, &[0xcd, 0xef]), "restored-from-ab-7-0-replaces-cd-replaces-ef");

        let ids = Vec::from_iter(1..20);
        for count in [0, 1, 2, ids.len()] {
            assert_eq!(replaced_members(&replacing(plain, &ids[..count])), ids[..count.min(REPLACED_MAX)]);
        }
    }
}
