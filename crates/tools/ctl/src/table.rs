//! Tables for a terminal: aligned columns, at most [`WIDTH`] or COLUMNS wide, without control characters.

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Row, Width, presets};

/// The widest table, in characters, unless a script sets COLUMNS to read whole rows.
pub const WIDTH: usize = 100;
const GAP: u16 = 2;
/// Text is not wrapped into a narrower column; the table gets too wide instead.
const NARROWEST: u16 = 14;

#[derive(Clone, Copy, PartialEq)]
pub enum Align {
    /// Text; continued below if the table would be too wide.
    Left,
    /// Text that is always on one line, such as a time.
    Whole,
    /// A number, always on one line.
    Right,
}

pub struct Table(comfy_table::Table);

impl Table {
    pub fn new<const N: usize>(head: [(&str, Align); N]) -> Table {
        let columns = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
        let mut table = comfy_table::Table::new();
        table
            .load_style(presets::NOTHING)
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(columns.unwrap_or(WIDTH as u16))
            .set_header(line(head.iter().map(|(name, _)| (*name).to_owned())));
        for (column, (_, align)) in table.column_iter_mut().zip(head) {
            column.set_padding((0, GAP));
            if align == Align::Right {
                column.set_cell_alignment(CellAlignment::Right);
            }
            if align != Align::Left {
                column.set_constraint(ColumnConstraint::ContentWidth);
            }
        }
        Table(table)
    }

    /// Adds a row with a cell for each column.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.0.add_row(line(cells));
    }

    pub fn render(&self) -> String {
        let (mut table, widths) = (self.0.clone(), self.0.column_max_content_widths());
        for (column, width) in
            table.column_iter_mut().zip(widths).filter(|(column, _)| column.constraint().is_none())
        {
            column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(width.min(NARROWEST) + GAP)));
        }
        table.trim_fmt() + "\n"
    }
}

fn line(cells: impl IntoIterator<Item = String>) -> Row {
    cells.into_iter().map(|cell| printable(&cell)).collect::<Vec<_>>().into()
}

/// Returns at most `width` characters, with `…` at the end if the text is shortened.
pub fn cut(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    text.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// Replaces line ends and all characters that control the terminal by spaces. Names and notes are untrusted.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if controls_terminal(c) { ' ' } else { c }).collect()
}

/// Like [`printable`], but keeps line ends and tabs.
pub fn printable_lines(text: &str) -> String {
    text.chars().map(|c| if controls_terminal(c) && c != '\n' && c != '\t' { ' ' } else { c }).collect()
}

fn controls_terminal(c: char) -> bool {
    c.is_control() || matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_address_does_not_squeeze_the_names() {
        let mut table = Table::new([("NAME", Align::Left), ("ADDRESS", Align::Whole)]);

        table.row(["Anna Berg".to_owned(), "a".repeat(WIDTH)]);

        assert!(table.render().contains("Anna Berg"), "{}", table.render());
    }

    #[test]
    fn columns_are_aligned_and_lines_have_no_tail() {
        let mut table = Table::new([("NAME", Align::Left), ("LOG", Align::Right), ("NOTE", Align::Left)]);
        table.row(["m1".into(), "7".into(), "fine".into()]);
        table.row(["manager".into(), "12345".into(), String::new()]);

        assert_eq!(table.render(), "NAME       LOG  NOTE\nm1           7  fine\nmanager  12345\n");
    }

    #[test]
    fn text_that_does_not_fit_is_continued_below() {
        let mut table = Table::new([("NOTE", Align::Left), ("LOG", Align::Right)]);
        table.row(["word ".repeat(30), "9".repeat(20)]);

        let text = table.render();

        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        assert_eq!((text.matches("word").count(), text.matches(&"9".repeat(20)).count()), (30, 1), "{text}");
    }

    #[test]
    fn wide_characters_take_two_columns() {
        let mut table = Table::new([("NAME", Align::Left), ("NOTE", Align::Left)]);
        table.row(["会議室".into(), "fine".into()]);

        assert_eq!(table.render(), "NAME    NOTE\n会議室  fine\n");
    }

    #[test]
    fn control_characters_are_replaced_by_spaces() {
        assert_eq!(printable("a\u{1b}[31mb\nc\u{202e}d"), "a [31mb c d");
        assert_eq!(printable_lines("<a>\n\t<b/>\u{7}"), "<a>\n\t<b/> ");
    }
}
