//! bcrypt hashes as Go's `x/crypto/bcrypt` reads and writes them: `$2a$`, the cost, `$`, the salt and the digest.
//!
//! Clients may store hashes of their own, and Go accepts more forms than the parser of the crate `bcrypt`.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};

use super::BCRYPT_COSTS;

/// bcrypt ignores the rest of a longer password.
pub const PASSWORD_BYTES_MAX: usize = 72;
const SALT_LETTERS: usize = 22;
const DIGEST_LETTERS: usize = 31;
/// The format omits the last byte of bcrypt's output.
const DIGEST_BYTES: usize = 23;
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));

/// The input of bcrypt: a password with a terminating zero, truncated to [`PASSWORD_BYTES_MAX`].
#[derive(Clone)]
pub(super) struct Password(Vec<u8>);

impl Password {
    pub fn new(text: String) -> Password {
        Password(text.bytes().chain([0]).take(PASSWORD_BYTES_MAX).collect())
    }

    /// The hash in its stored form.
    pub fn hash(&self, cost: u32, salt: [u8; 16]) -> String {
        format!("$2a${cost:02}${}{}", BASE64.encode(salt), self.digest(cost, salt))
    }

    fn digest(&self, cost: u32, salt: [u8; 16]) -> String {
        BASE64.encode(&bcrypt::bcrypt(cost, salt, &self.0)[..DIGEST_BYTES])
    }
}

/// A parsed hash.
#[derive(Clone)]
pub(super) struct PasswordHash {
    pub cost: u32,
    salt: [u8; 16],
    digest: [u8; DIGEST_LETTERS],
}

impl PasswordHash {
    /// As in Go, the minor version, the separators and anything after the digest are ignored.
    pub fn parse(text: &[u8]) -> Option<PasswordHash> {
        let rest = match text {
            [b'$', ..=b'2', b'$', rest @ ..] => rest,
            [b'$', ..=b'2', _, _, rest @ ..] => rest,
            _ => return None,
        };
        let cost = str::from_utf8(rest.get(..2)?).ok()?.parse().ok().filter(|cost| BCRYPT_COSTS.contains(cost))?;
        let (salt, digest) = rest.get(3..)?.split_at_checked(SALT_LETTERS)?;
        Some(PasswordHash { cost, salt: BASE64.decode(salt).ok()?.try_into().ok()?, digest: *digest.first_chunk()? })
    }

    /// A hash that takes the usual time to check. No password matches, because the digest is not base64.
    pub fn unmatchable(cost: u32) -> PasswordHash {
        PasswordHash { cost, salt: [0; 16], digest: [b'*'; DIGEST_LETTERS] }
    }

    pub fn matches(&self, password: &Password) -> bool {
        verify_slices_are_equal(password.digest(self.cost, self.salt).as_bytes(), &self.digest).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // Hashes from the database of etcd 3.7.4.
    const SECRET: &str = "$2a$04$Xpslv4OUmYWh16IvpC0IKub8NgHAf2mBCzCLsl8/c7VY5D54AAQau";
    const EMPTY: &str = "$2a$04$idUIPo7ENOuE3GSbnRziN.SwXanFHZJwNM1Im1I.nahtC0g51ssoy";
    const UNICODE: &str = "$2a$04$US9qUdeXo8kATMMG7rFbH.SuKKg1gE63eWyeDthm65yJ15bIxiJdO";
    const X_72_TIMES: &str = "$2a$04$jBUMd/6Jsfsj.c9olLiUo.EXNHYG7004AIKg3gpGrwIzPPamePDQC";

    fn matches(hash: &str, password: &str) -> bool {
        PasswordHash::parse(hash.as_bytes()).is_some_and(|hash| hash.matches(&Password::new(password.into())))
    }

    #[test]
    fn hashes_equal_those_of_etcd() {
        for (hash, password) in [(SECRET, "secret"), (EMPTY, ""), (UNICODE, "pä\0ß"), (X_72_TIMES, &"x".repeat(72))] {
            assert!(matches(hash, password), "{hash}");
            assert!(!matches(hash, "pä"), "{hash}");
            let salt = PasswordHash::parse(hash.as_bytes()).unwrap().salt;
            assert_eq!(Password::new(password.into()).hash(4, salt), hash);
        }
    }

    #[test]
    fn only_the_first_72_bytes_count() {
        assert_eq!([71, 72, 73].map(|length| matches(X_72_TIMES, &"x".repeat(length))), [false, true, true]);
    }

    #[test]
    fn the_forms_that_go_accepts_are_accepted() {
        for start in ["$2b$04$", "$2x$04$", "$2y$04$", "$2$04$", "$1z_+4_"] {
            assert!(matches(&format!("{start}{}", &SECRET[7..]), "secret"), "{start}");
        }
        assert!(matches(&format!("{SECRET}\n"), "secret"));
    }

    #[test]
    fn malformed_hashes_are_refused() {
        for start in ["$3a$04$", "_2a$04$", "$2a$03$", "$2a$32$", "$2a$-4$", "$2a$ä$", "$2a$04$!"] {
            assert!(PasswordHash::parse(format!("{start}{}", &SECRET[7..]).as_bytes()).is_none(), "{start}");
        }
        assert!((0..SECRET.len()).all(|length| PasswordHash::parse(&SECRET.as_bytes()[..length]).is_none()));
    }
}
