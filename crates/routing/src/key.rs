//! A host or path as a table key.

use std::ops::Deref;
use std::sync::Arc;

/// The longest key that is stored inline. A `Key` takes 32 bytes, of which the length and the enum's tag take one each.
const INLINE_CAPACITY: usize = 30;

/// A key's bytes. Short keys are stored inline, so comparing them needs no extra memory access. Cloning never
/// allocates. That matters because updating a table copies a whole part of it (a shard), with all of its keys.
#[derive(Clone)]
pub(crate) enum Key {
    /// The length, and the bytes padded with zeros.
    Short(u8, [u8; INLINE_CAPACITY]),
    Long(Arc<[u8]>),
}

impl From<&[u8]> for Key {
    fn from(bytes: &[u8]) -> Key {
        let mut short = [0; INLINE_CAPACITY];
        let (Some(used), Ok(len)) = (short.get_mut(..bytes.len()), u8::try_from(bytes.len())) else {
            return Key::Long(bytes.into());
        };
        used.copy_from_slice(bytes);
        Key::Short(len, short)
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Key::Short(len, bytes) => bytes.get(..usize::from(*len)).unwrap_or(bytes),
            Key::Long(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_of_any_length_derefs_to_its_bytes() {
        let bytes: Vec<u8> = (1..=255).cycle().take(300).collect();
        (0..300).for_each(|len| assert_eq!(*Key::from(&bytes[..len]), bytes[..len]));
        assert_eq!(size_of::<Key>(), 32);
    }
}
