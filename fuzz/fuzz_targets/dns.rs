//! The libFuzzer entry point of the `dns` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("dns", input));
