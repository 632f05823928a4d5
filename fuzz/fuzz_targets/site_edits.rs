//! The libFuzzer entry point of the `site_edits` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("site_edits", input));
