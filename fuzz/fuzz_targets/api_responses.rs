//! The libFuzzer entry point of the `api_responses` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("api_responses", input));
