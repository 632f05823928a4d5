//! Parses resolv.conf(5) as glibc does, so that names resolve here as they do for other programs. Anything that is not
//! understood is skipped, and the rest applies.
//!
//! Unlike in glibc, a carriage return is white space, so that a file from Windows works.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use nix::net::if_::if_nametoindex;

use crate::Settings;
use crate::limits::{DNS_PORT, MAX_ATTEMPTS, MAX_NAMESERVERS, MAX_NDOTS, MAX_TIMEOUT_SECONDS};

const BLANKS: [char; 3] = [' ', '\t', '\r'];

/// Applies the lines of a `resolv.conf`. A line without a known keyword at its very start counts as a comment.
pub(crate) fn apply_file(settings: &mut Settings, text: &str) {
    for line in text.lines() {
        let Some((keyword, value)) = line.split_once(BLANKS) else { continue };
        let Some(first_word) = words(value).next() else { continue };
        match keyword {
            "nameserver" if settings.nameservers.len() < MAX_NAMESERVERS => {
                if let Some(address) = nameserver_address(first_word) {
                    settings.nameservers.push(address);
                }
            }
            "domain" => settings.search = search_list(first_word),
            "search" => settings.search = search_list(value),
            "options" => apply_options(settings, value),
            _ => {}
        }
    }
}

/// The domains of a `search` line or of `LOCALDOMAIN`.
pub(crate) fn search_list(text: &str) -> Vec<String> {
    words(text).map(str::to_owned).collect()
}

/// Applies the words of an `options` line or of `RES_OPTIONS`.
pub(crate) fn apply_options(settings: &mut Settings, text: &str) {
    let mut words = words(text).peekable();
    while let Some(word) = words.next() {
        let Some((name, mut value)) = word.split_once(':') else {
            apply_flag(settings, word);
            continue;
        };

        // glibc also accepts a space after the colon, as in `ndots: 2`.
        if value.is_empty() {
            value = words.peek().copied().unwrap_or_default();
        }
        let number = leading_number(value);
        match name {
            "ndots" => settings.ndots = number.min(MAX_NDOTS).into(),
            "timeout" => settings.timeout = Duration::from_secs(number.clamp(1, MAX_TIMEOUT_SECONDS).into()),
            "attempts" => settings.attempts = number.clamp(1, MAX_ATTEMPTS).into(),
            _ => apply_flag(settings, word),
        }
    }
}

/// Turns on the option without a value that `word` names, if any.
///
/// glibc compares only the start of a word, so `rotate,` is `rotate`.
fn apply_flag(settings: &mut Settings, word: &str) {
    let flags = [
        ("edns0", &mut settings.edns0),
        ("no-aaaa", &mut settings.no_aaaa),
        ("no-tld-query", &mut settings.no_tld_query),
        ("rotate", &mut settings.rotate),
        // This matches `single-request-reopen` too. We treat the two alike, since each query has its own socket anyway.
        ("single-request", &mut settings.single_request),
        ("use-vc", &mut settings.use_vc),
    ];

    // glibc accepts this older spelling too.
    let word = word.replace("no_tld_query", "no-tld-query");
    for (name, flag) in flags {
        if word.starts_with(name) {
            *flag = true;
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(BLANKS).filter(|word| !word.is_empty())
}

/// The number that the text starts with, or 0. It saturates at 255, which is above the maximum of every option.
fn leading_number(text: &str) -> u8 {
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let mut number: u8 = 0;
    for digit in unsigned.bytes().take_while(u8::is_ascii_digit) {
        number = number.saturating_mul(10).saturating_add(digit - b'0');
    }
    number
}

/// Parses the address of a `nameserver` line: IPv4, or IPv6 with an optional `%zone`.
fn nameserver_address(word: &str) -> Option<SocketAddr> {
    if let Some(address) = ipv4_address(word) {
        return Some((address, DNS_PORT).into());
    }
    let Some((address, zone)) = word.split_once('%') else {
        let (flow_info, scope_id) = (0, 0);
        return Some(SocketAddrV6::new(word.parse().ok()?, DNS_PORT, flow_info, scope_id).into());
    };

    // A link-local address needs its interface, by name or number (RFC 4007 §11). An unknown interface is ignored.
    let interface = if_nametoindex(zone).ok().or_else(|| zone.parse().ok());
    let flow_info = 0;
    Some(SocketAddrV6::new(address.parse().ok()?, DNS_PORT, flow_info, interface.unwrap_or(0)).into())
}

/// Parses an IPv4 address in any notation of inet_aton(3), such as `127.1`: the last number fills the remaining bytes.
fn ipv4_address(word: &str) -> Option<Ipv4Addr> {
    let numbers: Vec<u32> = word.split('.').map(c_number).collect::<Option<_>>()?;
    let (last, leading) = numbers.split_last()?;
    if leading.len() > 3 {
        return None;
    }

    // Start from the last number as four bytes, and write each leading number over one of its high bytes.
    let mut octets = last.to_be_bytes();
    for (octet, number) in octets.iter_mut().zip(leading) {
        // The last number must not reach into the bytes of the leading ones.
        if *octet != 0 {
            return None;
        }
        *octet = u8::try_from(*number).ok()?;
    }
    Some(octets.into())
}

/// A decimal, octal or hexadecimal number, as C writes it.
fn c_number(text: &str) -> Option<u32> {
    // Rust's parser would accept a sign.
    if text.contains('+') {
        return None;
    }
    if let Some(digits) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        return u32::from_str_radix(digits, 16).ok();
    }
    u32::from_str_radix(text, if text.starts_with('0') { 8 } else { 10 }).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nameservers(text: &str) -> Vec<String> {
        Settings::from_resolv_conf(text).nameservers.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_odd_line_discards_no_other() {
        for odd in [
            "search .corp.test",
            "domain a..test",
            "search",
            "nameserver",
            "nameserver ns.test",
            "nameserver 127.0.0.9:53",
            "nameserver 127.0.0.9#x",
            " nameserver 127.0.0.9",
            "; nameserver 127.0.0.9",
            "sortlist nonsense",
            "options ndots:x timeout unknown:1",
            "lookup file bind",
            "\u{fffd}\0",
        ] {
            let text = format!("nameserver 127.0.0.1\n{odd}\nnameserver\t::1 # second");
            assert_eq!(nameservers(&text), ["127.0.0.1:53", "[::1]:53"], "{odd}");
        }
    }

    #[test]
    fn only_the_first_three_valid_nameservers_count() {
        let text = ["x", "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"]
            .map(|address| format!("nameserver {address}\n"))
            .concat();
        assert_eq!(nameservers(&text), ["127.0.0.1:53", "127.0.0.2:53", "127.0.0.3:53"]);
    }

    #[test]
    fn an_address_has_the_notations_of_inet_aton_or_an_interface() {
        for (word, expected) in [
            ("127.1", "127.0.0.1:53"),
            ("0x7f.0.010.0", "127.0.8.0:53"),
            ("127.0.258", "127.0.1.2:53"),
            ("2130706433", "127.0.0.1:53"),
            ("fe80::1%lo", "[fe80::1%1]:53"),
            ("fe80::1%7", "[fe80::1%7]:53"),
            ("::1%no-such-link", "[::1]:53"),
        ] {
            assert_eq!(nameservers(&format!("nameserver {word}")), [expected]);
        }
        for word in ["127.0.0.256", "256.1", "127.0.0.1.", "127.0.0.1.0", "127.0.0.08", "+127.1", "[::1]"] {
            assert_eq!(nameservers(&format!("nameserver {word}")), [""; 0], "{word}");
        }
    }

    #[test]
    fn the_last_search_or_domain_line_with_a_value_wins() {
        for (text, expected) in [
            ("domain a.test\nsearch b.test\tc.test", &["b.test", "c.test"][..]),
            ("search b.test c.test\ndomain a.test d.test", &["a.test"]),
            ("search b.test\nsearch \ndomain", &["b.test"]),
            ("search b.test \r\n", &["b.test"]),
        ] {
            assert_eq!(Settings::from_resolv_conf(text).search, expected);
        }
    }

    #[test]
    fn numbers_are_kept_within_their_limits() {
        for (options, expected) in [
            ("unknown", (1, 5, 2)),
            ("ndots:99 timeout:99 attempts:99999999999999999999", (15, 30, 5)),
            ("ndots:0 timeout:0 attempts:0", (0, 1, 1)),
            ("ndots: 3 timeout:2s attempts:+4", (3, 2, 4)),
            ("ndots:4 timeout:3\noptions ndots:x", (0, 3, 2)),
        ] {
            let settings = Settings::from_resolv_conf(&format!("options {options}"));
            assert_eq!(
                (settings.ndots, settings.timeout.as_secs(), settings.attempts),
                expected,
                "{options}"
            );
        }
    }
}
