//! The libFuzzer entry point of the `yaml` target, which `testing/fuzzing` implements.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| portcullis_fuzzing::run("yaml", input));
