//! The libFuzzer entry point of the `envoy_statistics` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("envoy_statistics", input));
