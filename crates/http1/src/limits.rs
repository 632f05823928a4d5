//! Every limit of the codec, with its unit, default and reason.

/// Limits on one head: the start line and the fields, or a trailer section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeadLimits {
    /// Bytes of the whole block: start line, fields and the empty line. 1 to 2³² − 1; larger values are clamped.
    /// Default [`HeadLimits::BLOCK`].
    pub block: usize,
    /// Number of field lines. Default [`HeadLimits::FIELDS`].
    pub fields: usize,
}

impl HeadLimits {
    /// 64 KiB, in bytes. It is the same for every HTTP version, and has room for the large cookies seen in practice.
    pub const BLOCK: usize = 64 * 1024;
    /// 256 field lines. HTTP/2 clients send one field line per cookie, so a lower limit would reject legitimate
    /// requests.
    pub const FIELDS: usize = 256;

    /// The block limit, clamped to `u32::MAX`, since offsets are 32-bit.
    pub(crate) fn block_bytes(self) -> usize {
        self.block.min(u32::MAX as usize)
    }
}

impl Default for HeadLimits {
    fn default() -> Self {
        Self { block: Self::BLOCK, fields: Self::FIELDS }
    }
}

/// Limits on chunked framing and its trailer section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkLimits {
    /// Bytes of extensions in one chunk's line. Default [`ChunkLimits::EXTENSIONS`].
    pub extensions: usize,
    /// Bytes of extensions in the whole body. Default [`ChunkLimits::TOTAL_EXTENSIONS`].
    pub total_extensions: usize,
    /// The trailer section.
    pub trailers: HeadLimits,
}

impl ChunkLimits {
    /// 256 bytes. Extensions are hardly ever used, and we drop them. RFC 9112 §7.1.1 asks for a limit.
    pub const EXTENSIONS: usize = 256;
    /// 16 KiB. Otherwise one-byte chunks with long extensions would be cheap to send and expensive to parse.
    pub const TOTAL_EXTENSIONS: usize = 16 * 1024;
    /// 16 hexadecimal digits hold any `u64`; more could only be leading zeros, which no sender needs.
    pub(crate) const SIZE_DIGITS: u8 = 16;
}

impl Default for ChunkLimits {
    fn default() -> Self {
        Self {
            extensions: Self::EXTENSIONS,
            total_extensions: Self::TOTAL_EXTENSIONS,
            trailers: HeadLimits::default(),
        }
    }
}
