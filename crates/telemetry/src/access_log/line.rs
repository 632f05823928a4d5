//! Appends values to a log line.
//!
//! The common types of value are written by hand, because formatting a line with `std::fmt` would cost more than routing
//! the request.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use portcullis_model::{ListenerId, Origin};

thread_local! {
    /// The last Unix time in seconds that this thread logged, and its RFC 3339 text without the final `Z`. Many lines fall in
    /// the same second, so the date is formatted only once for them.
    static LAST_SECOND: RefCell<(u64, String)> = const { RefCell::new((u64::MAX, String::new())) };
}

/// A value that can be appended to a log line. If the type implements `Display`, the text must be the same as that gives.
pub(super) trait LogValue {
    fn append_to(&self, line: &mut String);
}

/// Appends several [`LogValue`]s.
macro_rules! append {
    ($line:expr, $($value:expr),+ $(,)?) => {{
        $($crate::access_log::line::LogValue::append_to(&$value, $line);)+
    }};
}
pub(super) use append;

impl<T: LogValue + ?Sized> LogValue for &T {
    #[inline]
    fn append_to(&self, line: &mut String) {
        T::append_to(self, line);
    }
}

impl LogValue for str {
    #[inline]
    fn append_to(&self, line: &mut String) {
        line.push_str(self);
    }
}

impl LogValue for u64 {
    fn append_to(&self, line: &mut String) {
        if *self < 10 { push_digit(line, *self) } else { line.push_str(itoa::Buffer::new().format(*self)) }
    }
}

impl LogValue for IpAddr {
    fn append_to(&self, line: &mut String) {
        if let IpAddr::V4(address) = self {
            let [a, b, c, d] = address.octets().map(u64::from);
            append!(line, a, ".", b, ".", c, ".", d);
        } else {
            let _ = write!(line, "{self}"); // writing to a String does not fail
        }
    }
}

impl LogValue for SocketAddr {
    fn append_to(&self, line: &mut String) {
        if self.is_ipv4() {
            append!(line, self.ip(), ":", u64::from(self.port()));
        } else {
            let _ = write!(line, "{self}"); // writing to a String does not fail
        }
    }
}

impl LogValue for Origin {
    fn append_to(&self, line: &mut String) {
        append!(line, &*self.kind, "/");
        if !self.namespace.is_empty() {
            append!(line, &*self.namespace, "/");
        }
        line.push_str(&self.name);
    }
}

impl LogValue for ListenerId {
    fn append_to(&self, line: &mut String) {
        append!(line, self.owner, "/", &*self.name);
    }
}

/// RFC 3339, always with three digits of milliseconds, so that lines sort and columns align.
impl LogValue for SystemTime {
    fn append_to(&self, line: &mut String) {
        let time = self.duration_since(UNIX_EPOCH).unwrap_or_default();
        LAST_SECOND.with_borrow_mut(|(cached_second, text)| {
            if *cached_second != time.as_secs() {
                *cached_second = time.as_secs();
                let whole_second = Timestamp::from_second(time.as_secs().cast_signed()).unwrap_or_default();
                *text = whole_second.to_string();
                // Removes the `Z`, which has to come after the milliseconds.
                text.pop();
            }
            line.push_str(text);
        });
        push_thousandths(line, time.subsec_millis());
        line.push('Z');
    }
}

/// Milliseconds with three decimals.
impl LogValue for Duration {
    fn append_to(&self, line: &mut String) {
        let millis = self.as_secs().saturating_mul(1000).saturating_add(self.subsec_millis().into());
        millis.append_to(line);
        push_thousandths(line, self.subsec_micros() % 1000);
    }
}

/// Appends the last decimal digit of `number`.
fn push_digit(line: &mut String, number: u64) {
    line.push(char::from(b'0' + (number % 10) as u8));
}

/// Appends a decimal point and three digits.
fn push_thousandths(line: &mut String, thousandths: u32) {
    line.push('.');
    for unit in [100, 10, 1] {
        push_digit(line, (thousandths / unit).into());
    }
}

/// Several values without separators.
impl<T: LogValue, const N: usize> LogValue for [T; N] {
    fn append_to(&self, line: &mut String) {
        for value in self {
            value.append_to(line);
        }
    }
}

/// A value, or else a placeholder.
pub(super) struct OrElse<T>(pub(super) Option<T>, pub(super) &'static str);

impl<T: LogValue> LogValue for OrElse<T> {
    #[inline]
    fn append_to(&self, line: &mut String) {
        match &self.0 {
            Some(value) => value.append_to(line),
            None => line.push_str(self.1),
        }
    }
}

/// A value, or else `-`.
pub(super) fn or_dash<T>(value: Option<T>) -> OrElse<T> {
    OrElse(value, "-")
}

/// A value as a JSON string, or else `null`.
pub(super) fn string_or_null<T>(value: Option<T>) -> OrElse<JsonString<T>> {
    OrElse(value.map(JsonString), "null")
}

/// A value in quotes, escaped as by `Debug`.
pub(super) struct QuotedText<T>(pub(super) T);

impl<T: LogValue> LogValue for QuotedText<T> {
    fn append_to(&self, line: &mut String) {
        quote(line, &self.0, |text| format!("{text:?}"));
    }
}

/// A value as a JSON string.
pub(super) struct JsonString<T>(pub(super) T);

impl<T: LogValue> LogValue for JsonString<T> {
    fn append_to(&self, line: &mut String) {
        quote(line, &self.0, |text| serde_json::Value::from(text).to_string());
    }
}

/// Milliseconds as a JSON number, without trailing zeros after the first decimal.
pub(super) struct JsonMillis(pub(super) Duration);

impl LogValue for JsonMillis {
    fn append_to(&self, line: &mut String) {
        self.0.append_to(line);

        // The duration has three decimals. At most two zeros are removed, so that one decimal stays.
        let trailing_zeros = line.bytes().rev().take(2).take_while(|digit| *digit == b'0').count();
        line.truncate(line.len() - trailing_zeros);
    }
}

/// Appends a value in quotes.
///
/// Most values need no escaping, so the value is first written as it is. If it turns out to need escaping, it is
/// replaced by the result of `escape_and_quote`.
fn quote(line: &mut String, value: &impl LogValue, escape_and_quote: fn(&str) -> String) {
    let start = line.len();
    append!(line, "\"", value);
    let text = line.get(start + 1..).unwrap_or_default();
    if is_plain(text.as_bytes()) {
        line.push('"');
    } else {
        line.replace_range(start.., &escape_and_quote(text));
    }
}

/// Whether all bytes are printable ASCII other than `"` and `\`. This uses `fold` and not `all`, because the compiler
/// vectorizes a loop that has no early exit.
fn is_plain(text: &[u8]) -> bool {
    text.iter().fold(true, |all_so_far, byte| {
        all_so_far & matches!(byte, b' '..=b'~') & !matches!(byte, b'"' | b'\\')
    })
}

/// Bytes from a client or backend as text. Unlike `String::from_utf8_lossy`, this is fast for valid input.
pub(super) fn lossy(bytes: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(value: impl LogValue) -> String {
        let mut line = "before ".to_owned();
        value.append_to(&mut line);
        line.strip_prefix("before ").unwrap().to_owned()
    }

    proptest! {
        #[test]
        fn numbers_and_addresses_read_as_std_writes_them(number: u64, small in 0..20_u64, address: SocketAddr) {
            prop_assert_eq!(text([number, small]), format!("{number}{small}"));
            prop_assert_eq!(text(address), address.to_string());
            prop_assert_eq!(text(address.ip()), address.ip().to_string());
        }

        #[test]
        fn strings_are_escaped_as_by_debug_and_serde(value in "[ -~]{0,40}|.{0,8}|[\\x00-\\x7f]{0,8}") {
            prop_assert_eq!(text(QuotedText(&*value)), format!("{value:?}"));
            prop_assert_eq!(text(JsonString(&*value)), serde_json::to_string(&value).unwrap());
        }

        #[test]
        fn times_read_as_jiff_writes_them(seconds in 0..4_000_000_000_u64, nanos in 0..1_000_000_000_u32) {
            for time in [0, 0, 1].map(|later| UNIX_EPOCH + Duration::new(seconds + later, nanos)) {
                prop_assert_eq!(text(time), format!("{:.3}", Timestamp::try_from(time).unwrap()));
            }
        }

        #[test]
        fn durations_read_as_floats_do(digits in 0..100_000_u64, zeros in 0..5_u32) {
            let micros = digits * 10_u64.pow(zeros);
            let (duration, millis) = (Duration::from_micros(micros), micros as f64 / 1000.0);
            prop_assert_eq!(text(duration), format!("{millis:.3}"));
            prop_assert_eq!(text(JsonMillis(duration)), serde_json::json!(millis).to_string());
        }

        #[test]
        fn names_read_as_the_model_writes_them(namespace in "[a-z]{0,2}") {
            let owner = Origin { kind: "Gateway".into(), namespace: namespace.into(), name: "g".into() };
            let id = ListenerId { gateway: owner.clone(), owner, name: "web".into() };
            prop_assert_eq!(text(&id), id.to_string());
        }
    }
}
