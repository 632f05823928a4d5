//! Arbitrary bytes as input.

use portcullis_files::read;
use proptest::prelude::*;
use std::path::Path;

/// Near-manifests: fragments of YAML and of objects, mixed with noise.
fn bytes() -> impl Strategy<Value = Vec<u8>> {
    let pieces = vec![
        "apiVersion: v1\n",
        "kind: ConfigMap\n",
        "kind: List\n",
        "items:\n",
        "- ",
        "  ",
        "metadata: {name: a}\n",
        "metadata:\n  name: a\n",
        "data: {v: on}\n",
        "---\n",
        "...\n",
        "{",
        "}",
        "[",
        "]",
        ": ",
        ",",
        "\"",
        "'",
        "&a ",
        "*a",
        "<<: *a\n",
        "!!int ",
        "!!binary ",
        "|\n",
        ">-\n",
        "\t",
        "\n",
        "\r\n",
        "#",
        "%YAML 1.1\n",
        "\u{feff}",
        "\u{85}",
        "é",
        "\u{1F600}",
        "? ",
        "~",
        "{\"kind\": 1}",
        "0x",
        "${A}",
        "{{ a }}",
        "\u{a0}",
        "sops: ENC[AES256_GCM,\n",
        "kind: Kustomization\n",
        "patches: [a]\n",
        "\\ud83d",
    ];
    let piece = prop_oneof![
        8 => prop::sample::select(pieces).prop_map(|piece| piece.as_bytes().to_vec()),
        1 => prop::sample::select(vec![vec![0xff, 0xfe], vec![0xfe, 0xff]]),
        1 => prop::collection::vec(any::<u8>(), 1..4),
    ];
    prop::collection::vec(piece, 0..24).prop_map(|pieces| pieces.concat())
}

proptest! {
    /// No input causes a panic, and every diagnostic lies within the text.
    #[test]
    fn any_bytes_are_read_or_rejected(bytes in bytes()) {
        let loaded = read(Path::new("hostile.yaml"), &bytes);
        let lines = bytes.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count() + 1;
        for diagnostic in &loaded.diagnostics {
            let Some(position) = &diagnostic.position else { panic!("{diagnostic} has no position") };
            prop_assert!(position.line >= 1 && position.line as usize <= lines + 1, "{} at {}", diagnostic, position);
            prop_assert!(position.column >= 1, "{} at {}", diagnostic, position);
        }
    }
}
