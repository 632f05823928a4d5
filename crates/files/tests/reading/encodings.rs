//! Encodings and stray characters from editors, shells and web pages.

use crate::folder::{Folder, config_map_yaml, diagnostics_of};
use portcullis_files::{load, read};
use std::path::Path;

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn utf16_byte_order_marks_and_crlf_change_nothing() {
    let (a, b) = (config_map_yaml("a", "é😀"), config_map_yaml("b", "2") + "immutable: true\n");
    let expected = read(Path::new("a.yaml"), format!("{a}---\n{b}").as_bytes()).objects;
    assert_eq!(expected.len(), 3);
    let texts = [
        format!("\u{feff}{a}---\n{b}"),
        format!("\u{feff}{a}---\n\u{feff}{b}"),
        format!("\u{feff}---\n{a}\u{feff}---\n{b}"),
        format!("\u{feff}# a\n{a}\u{feff}# b\n---\n{b}"),
    ];
    for text in texts.into_iter().flat_map(|text| [text.replace('\n', "\r\n"), text]) {
        for bytes in
            [utf16(&text, u16::to_le_bytes), utf16(&text, u16::to_be_bytes), text.clone().into_bytes()]
        {
            let loaded = read(Path::new("a.yaml"), &bytes);
            assert_eq!((&loaded.diagnostics, &loaded.objects), (&vec![], &expected), "{text:?}");
        }
    }
}

#[test]
fn concatenated_json_objects_may_each_have_a_byte_order_mark() {
    let one = |name| {
        format!(
            "\u{feff}{{\"apiVersion\": \"v1\", \"kind\": \"Namespace\", \"metadata\": {{\"name\": \"{name}\"}}}}\r\n"
        )
    };
    let loaded = read(Path::new("a.json"), (one("a") + &one("b")).as_bytes());
    assert_eq!((loaded.diagnostics, loaded.objects.len()), (vec![], 2));
}

#[test]
fn decoding_errors_name_their_cause() {
    let cases: [(&[u8], &str); 7] = [
        (b"a\0:\0 \0b\0", "1:1 PC0103 the file seems to be UTF-16 without a byte order mark"),
        (b"\xff\xfe\0\0a\0\0\0", "1:1 PC0103 the file is UTF-32"),
        (b"\xff\xfea\0\n\0b", "2:1 PC0103 the file ends within a UTF-16 character"),
        (b"\xfe\xff\0a\xd8\0\0b", "1:2 PC0103 half a surrogate pair in UTF-16"),
        (b"a: 1\n\xff\xfeb\0", "2:1 PC0103 UTF-16 begins here, in a file that began as UTF-8"),
        (b"a:\xa01", "1:3 PC0103 a byte here is not UTF-8: 0xA0, the no-break space of Latin-1"),
        (b"a: \x1b", "1:4 PC0104 a control character (U+001B), which YAML does not allow"),
    ];
    for (bytes, expected) in cases {
        assert_eq!(diagnostics_of("a.yaml", bytes), [expected]);
    }
}

#[test]
fn extensions_are_read_in_either_case() {
    let folder =
        Folder::with(&[("A.YAML", &config_map_yaml("a", "1")), ("b.Yml", &config_map_yaml("b", "1"))]);
    let loaded = load(&[folder.0.path().to_owned()]);
    assert_eq!((loaded.diagnostics, loaded.objects.len()), (vec![], 3));
}

#[test]
fn an_invisible_character_is_named_and_rejects_its_object() {
    let route = "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: r}\nspec:\n  hostnames: [a.test]\n  rules: [{}]\n";
    let cases = [
        (
            "  rules",
            "\u{a0}\u{a0}rules",
            "6:1 PC0114 the key \"rules\" is written with a no-break space (U+00A0)",
        ),
        ("rules", "ru\u{ad}les", "6:3 PC0114 the key \"rules\" is written with a soft hyphen (U+00AD)"),
        (
            "apiV",
            "\u{200b}apiV",
            "1:14 PC0114 the key \"apiVersion\" is written with a zero-width space (U+200B)",
        ),
        ("HTTPRoute", "HTTPRoute\u{2009}", "2:7 PC0114 kind contains a typographic space (U+2009)"),
        ("a.test", "a.test\u{200e}", "; the value contains a text direction mark (U+200E)"),
        ("kind: ", "kind:\u{a0}", "; line 2 contains a no-break space (U+00A0)"),
    ];
    for (written, pasted, expected) in cases {
        let text = route.replace(written, pasted);
        let diagnostic_lines = diagnostics_of("a.yaml", text.as_bytes());
        assert!(matches!(&diagnostic_lines[..], [only] if only.ends_with(expected)), "{diagnostic_lines:?}");
        assert_eq!(read(Path::new("a.yaml"), text.as_bytes()).objects, []);
    }
    let as_text = config_map_yaml("a", "1").replace('1', "1\u{a0}km").replacen("1\u{a0}km", "1", 1);
    assert_eq!(diagnostics_of("a.yaml", format!("# a\u{a0}comment\n{as_text}").as_bytes()), [""; 0]);
}

#[test]
fn a_markdown_code_fence_is_named() {
    let loaded = read(Path::new("a.yaml"), format!("```yaml\n{}```\n", config_map_yaml("a", "1")).as_bytes());
    assert_eq!(loaded.diagnostics[0].hint(), "remove the lines with ```: they are Markdown's code fence");
}
