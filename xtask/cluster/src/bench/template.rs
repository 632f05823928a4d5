//! Templates in `testing/bench`. `@NAME@` is replaced by a value. Lines from `#if FLAGS` to `#end` are included if
//! any of the flags is set, and those from `#unless FLAGS` if none is. Sections do not nest.

pub(super) fn fill(template: &str, flags: &[&str], values: &[(&str, String)]) -> String {
    let mut text = String::new();
    let mut is_included = true;
    for line in template.lines() {
        let mut words = line.split_whitespace();
        match words.next() {
            Some("#if") => is_included = words.any(|word| flags.contains(&word)),
            Some("#unless") => is_included = !words.any(|word| flags.contains(&word)),
            Some("#end") => is_included = true,
            _ if is_included => text.extend([line, "\n"]),
            _ => {}
        }
    }
    values.iter().fold(text, |text, (name, value)| text.replace(&format!("@{name}@"), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_select_the_lines() {
        let template = "at @PORT@\n  #if tls quic\n  secure\n  #end\n#unless tls\nplain\n#end\n# last\n";
        let port = [("PORT", "80".to_owned())];
        assert_eq!(fill(template, &["tls"], &port), "at 80\n  secure\n# last\n");
        assert_eq!(fill(template, &["udp"], &port), "at 80\nplain\n# last\n");
    }
}
