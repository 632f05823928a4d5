//! The libFuzzer entry point of the `client_hello` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("client_hello", input));
