//! Tables and numbers that read as well in a terminal as in Markdown.

/// Renders a table whose first row is the header. The first `text_columns` columns are left-aligned, the others
/// right-aligned.
pub(super) fn table(rows: &[Vec<String>], text_columns: usize) -> String {
    let width = |column: usize| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).fold(3, usize::max)
    };
    let line = |row: &Vec<String>| {
        let cells = row.iter().enumerate().map(|(column, cell)| match width(column) {
            width if column < text_columns => format!("| {cell:<width$} "),
            width => format!("| {cell:>width$} "),
        });
        cells.collect::<String>() + "|\n"
    };
    let Some((head, body)) = rows.split_first() else { return String::new() };
    let dashes = |column| "-".repeat(width(column) - 1) + if column < text_columns { "-" } else { ":" };
    [head, &(0..head.len()).map(dashes).collect()].into_iter().chain(body).map(line).collect()
}

/// Formats a number with about three significant digits and thousands separators.
pub(super) fn number(value: f64) -> String {
    match value.abs() {
        0.0 => "0".to_owned(),
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => thousands(value.round() as i64),
    }
}

pub(super) fn thousands(whole: i64) -> String {
    match whole / 1000 {
        0 => whole.to_string(),
        leading => format!("{},{:03}", thousands(leading), whole.abs() % 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_digits_that_matter() {
        assert_eq!(
            [0.0, -0.954, 12.34, 999.6, 1_002_030.0].map(number),
            ["0", "-0.95", "12.3", "1,000", "1,002,030"]
        );
    }
}
