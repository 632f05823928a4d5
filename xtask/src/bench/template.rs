//! The configurations of `testing/bench`. `@NAME@` stands for a value. Lines from `#if WORDS` to `#end` are for sites with any of
//! these traits, those from `#unless WORDS` for all others; such parts do not nest.

pub(super) fn fill(template: &str, traits: &[&str], values: &[(&str, String)]) -> String {
    let mut text = String::new();
    let mut wanted = true;
    for line in template.lines() {
        let mut words = line.split_whitespace();
        match words.next() {
            Some("#if") => wanted = words.any(|word| traits.contains(&word)),
            Some("#unless") => wanted = !words.any(|word| traits.contains(&word)),
            Some("#end") => wanted = true,
            _ if wanted => text.extend([line, "\n"]),
            _ => {}
        }
    }
    values.iter().fold(text, |text, (name, value)| text.replace(&format!("@{name}@"), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traits_choose_the_lines() {
        let template = "at @PORT@\n  #if tls quic\n  secure\n  #end\n#unless tls\nplain\n#end\n# last\n";
        let port = [("PORT", "80".to_owned())];
        assert_eq!(fill(template, &["tls"], &port), "at 80\n  secure\n# last\n");
        assert_eq!(fill(template, &["udp"], &port), "at 80\nplain\n# last\n");
    }
}
