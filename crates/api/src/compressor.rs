//! The settings of the gzip, Brotli and Zstandard compressors.

use crate::schema::{object, open_enum};

object! {
    /// gzip settings.
    #[derive(Eq, Default)]
    pub struct GzipSettings {
        /// The size of an output buffer, in bytes.
        pub chunk_size as "chunkSize": Option<u32> [.range(4096, 65_536)],
        /// The compression level: 1 is the fastest, and 9 gives the smallest output.
        pub compression_level as "compressionLevel": Option<u32> [.range(1, 9)],
        /// zlib's strategy.
        pub compression_strategy as "compressionStrategy": Option<GzipStrategy>,
        /// The size of zlib's tables.
        pub memory_level as "memoryLevel": Option<u32> [.range(1, 9)],
        /// The base 2 logarithm of the window's size in bytes.
        pub window_bits as "windowBits": Option<u32> [.range(9, 15)],
    }
}

open_enum! {
    /// zlib's strategies.
    pub enum GzipStrategy {
        /// For most content.
        Default = "Default",
        /// For the output of a predictor.
        Filtered = "Filtered",
        /// Without matching strings.
        HuffmanOnly = "HuffmanOnly",
        /// Run-length encoding.
        Rle = "RLE",
        /// Without dynamic Huffman codes.
        Fixed = "Fixed",
    }
}

object! {
    /// Brotli settings.
    #[derive(Eq, Default)]
    pub struct BrotliSettings {
        /// The size of an output buffer, in bytes.
        pub chunk_size as "chunkSize": Option<u32> [.range(4096, 65_536)],
        /// Whether literal context modeling is off, which makes decoding faster.
        pub disable_literal_context_modeling as "disableLiteralContextModeling": Option<bool>,
        /// The kind of content.
        pub encoder_mode as "encoderMode": Option<BrotliMode>,
        /// The base 2 logarithm of an input block's size in bytes.
        pub input_block_bits as "inputBlockBits": Option<u32> [.range(16, 24)],
        /// The compression level: 0 is the fastest, and 11 gives the smallest output.
        pub quality: Option<u32> [.range(0, 11)],
        /// The base 2 logarithm of the window's size in bytes.
        pub window_bits as "windowBits": Option<u32> [.range(10, 24)],
    }
}

open_enum! {
    /// The kinds of content that Brotli is tuned for.
    pub enum BrotliMode {
        /// The library's default.
        Default = "Default",
        /// Any content.
        Generic = "Generic",
        /// UTF-8 text.
        Text = "Text",
        /// WOFF 2.0 fonts.
        Font = "Font",
    }
}

object! {
    /// Zstandard settings.
    #[derive(Eq, Default)]
    pub struct ZstdSettings {
        /// The size of an output buffer, in bytes.
        pub chunk_size as "chunkSize": Option<u32> [.range(4096, 65_536)],
        /// The compression level: 1 is the fastest, and 22 gives the smallest output.
        pub compression_level as "compressionLevel": Option<u32> [.range(1, 22)],
        /// Whether a frame ends with a checksum.
        pub enable_checksum as "enableChecksum": Option<bool>,
        /// How matches are searched for.
        pub strategy: Option<ZstdStrategy>,
    }
}

open_enum! {
    /// Zstandard's strategies. After `Default`, they are ordered from the fastest to the strongest.
    pub enum ZstdStrategy {
        /// The strategy of the compression level.
        Default = "Default",
        /// One hash table.
        Fast = "Fast",
        /// Two hash tables.
        DFast = "DFast",
        /// The first match of a hash chain.
        Greedy = "Greedy",
        /// Looks one position ahead.
        Lazy = "Lazy",
        /// Looks two positions ahead.
        Lazy2 = "Lazy2",
        /// Looks two positions ahead, with a binary tree.
        BtLazy2 = "BTLazy2",
        /// Optimal parsing.
        BtOpt = "BTOpt",
        /// Optimal parsing with exact costs.
        BtUltra = "BTUltra",
        /// Optimal parsing with exact costs, in two passes.
        BtUltra2 = "BTUltra2",
    }
}
