//! "Did you mean": the nearest of several names.

/// The name closest to `written`, if one is close enough to be a typo: one edit, plus one for every three characters.
/// Ties go to the alphabetically first.
pub fn nearest<'a>(written: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    nearest_within(written.chars().count() / 3 + 1, written, names)
}

/// The name closest to `written`, within an edit distance of `max_distance`. Case is ignored.
pub fn nearest_within<'a>(
    max_distance: usize,
    written: &str,
    names: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let folded = written.to_lowercase();
    let length = folded.chars().count();
    names
        .filter(|name| name.chars().count().abs_diff(length) <= max_distance) // a cheap lower bound on the distance
        .map(|name| (strsim::osa_distance(&folded, &name.to_lowercase()), name))
        .filter(|(distance, _)| *distance <= max_distance)
        .min()
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_finds_its_name_and_another_word_finds_none() {
        let names = ["hostname", "port", "protocol", "tls"];
        let near = |written| nearest(written, names.into_iter());
        assert_eq!(near("hostnames"), Some("hostname"));
        assert_eq!(near("Protocol"), Some("protocol"));
        assert_eq!(near("prot"), Some("port"));
        assert_eq!(near("backendRefs"), None);
    }
}
