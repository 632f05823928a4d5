//! The libFuzzer entry point of the `x509_v1` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("x509_v1", input));
