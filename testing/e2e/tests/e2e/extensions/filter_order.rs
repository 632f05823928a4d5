//! The order of filters.
