//! MD5-crypt, the default of `htpasswd`. Apache's `$apr1$` differs from the C library's `$1$` only in that prefix.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use md5::{Digest as _, Md5};

const ROUNDS: usize = 1000;
const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/// The digest's bytes in the order in which they are encoded.
const BYTE_ORDER: [usize; 16] = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];

/// Whether a password has this hash, of the form `$PREFIX$SALT$DIGEST`.
pub(super) fn verify(password: &[u8], hash: &str) -> bool {
    let Some((setting, expected)) = hash.rsplit_once('$') else { return false };
    let salt = setting.rsplit('$').next().unwrap_or_default();
    let actual = encode(digest(password, setting.as_bytes(), salt.as_bytes()));
    verify_slices_are_equal(&actual, expected.as_bytes()).is_ok()
}

/// The MD5-crypt digest of a password. `setting` is the prefix and the salt. The algorithm prescribes every step.
fn digest(password: &[u8], setting: &[u8], salt: &[u8]) -> [u8; 16] {
    // The password and the setting, then as many bytes of an auxiliary digest as the password is long.
    let mut input = [password, setting].concat();
    let auxiliary = md5([password, salt, password]);
    input.extend(auxiliary.iter().cycle().take(password.len()));

    // Then one byte for each bit of the password's length, lowest bit first. It is zero if the bit is set, and the first byte
    // of the password if not.
    let mut length_bits = password.len();
    while length_bits > 0 {
        let first_byte = password.first().copied().unwrap_or(0);
        input.push(if length_bits & 1 == 1 { 0 } else { first_byte });
        length_bits >>= 1;
    }

    // The rounds make guessing slow. Each hashes the previous digest with a different mix of password and salt.
    let mut digest = md5([&input]);
    for round in 0..ROUNDS {
        let (first, last) = if round % 2 == 1 { (password, &digest[..]) } else { (&digest[..], password) };
        let salt_part = if round % 3 > 0 { salt } else { &[] };
        let password_part = if round % 7 > 0 { password } else { &[] };
        digest = md5([first, salt_part, password_part, last]);
    }
    digest
}

/// The MD5 digest of the concatenated parts.
fn md5<const N: usize>(parts: [&[u8]; N]) -> [u8; 16] {
    let mut hasher = Md5::new();
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize().into()
}

/// Encodes a digest in crypt's own variant of Base64: six bits for each character, the least significant first.
fn encode(digest: [u8; 16]) -> Vec<u8> {
    let bits = u128::from_le_bytes(BYTE_ORDER.map(|index| digest.get(index).copied().unwrap_or(0)));
    (0..u128::BITS)
        .step_by(6)
        .filter_map(|shift| ALPHABET.get((bits >> shift) as usize % 64).copied())
        .collect()
}
