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

/// `setting` is the prefix and the salt.
fn digest(password: &[u8], setting: &[u8], salt: &[u8]) -> [u8; 16] {
    let mut input = [password, setting].concat();
    input.extend(md5([password, salt, password]).iter().cycle().take(password.len()));
    let length_bits = (0..usize::BITS).map(|shift| password.len() >> shift).take_while(|rest| *rest > 0);
    input.extend(length_bits.filter_map(|rest| if rest & 1 == 1 { Some(&0) } else { password.first() }));
    (0..ROUNDS).fold(md5([&input]), |previous, round| {
        let (first, last) =
            if round % 2 == 1 { (password, &previous[..]) } else { (&previous[..], password) };
        md5([first, if round % 3 > 0 { salt } else { &[] }, if round % 7 > 0 { password } else { &[] }, last])
    })
}

fn md5<const N: usize>(parts: [&[u8]; N]) -> [u8; 16] {
    parts.into_iter().fold(Md5::new(), Md5::chain_update).finalize().into()
}

/// Six bits for each character, the least significant first.
fn encode(digest: [u8; 16]) -> Vec<u8> {
    let bits = u128::from_le_bytes(BYTE_ORDER.map(|index| digest.get(index).copied().unwrap_or(0)));
    (0..u128::BITS)
        .step_by(6)
        .filter_map(|shift| ALPHABET.get((bits >> shift) as usize % 64).copied())
        .collect()
}
