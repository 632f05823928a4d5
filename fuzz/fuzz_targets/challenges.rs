//! The libFuzzer entry point of the `challenges` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("challenges", input));
