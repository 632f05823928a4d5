//! The chunked transfer coding (RFC 9112 §7.1). Neither [`decode`] nor [`encode`] needs to copy the data.

pub(crate) mod decode;
pub(crate) mod encode;
