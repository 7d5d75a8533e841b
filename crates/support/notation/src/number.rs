//! Telephone numbers as people write them: `+43 (1) 234-56` is `+43123456`.

use crate::BadInput;
use crate::digits::{is_blank, is_country, is_digits, normalise_number};
use crate::range::NumberRange;

/// Reads one number that a person or a spreadsheet wrote. Returns `None` if the text is something else.
pub fn number(text: &str) -> Result<Option<String>, BadInput> {
    let text = text.trim_matches(is_blank);
    // A spreadsheet writes the cell 101 as 101.0, and marks a cell as text by an apostrophe.
    let cell = text.trim_prefix('\'');
    let cell = cell.strip_suffix(".0").filter(|whole| is_digits(whole)).unwrap_or(cell);
    if has_exponent(cell) {
        let remedy = reasons::cell_as_text();
        return Err(BadInput::new(text, reasons::dropped_digits(), remedy));
    }
    let Some(number) = normalise_number(cell) else { return Ok(None) };
    if let Some((country, area)) =
        cell.split_once("(0").filter(|(country, area)| is_country(country) && !area.starts_with(')'))
    {
        let remedy = reasons::drop_zero(&format_args!("{country}({area}"), &number);
        return Err(BadInput::new(text, reasons::trunk_zero(), remedy));
    }
    if NumberRange::read(cell)?.is_some() {
        let remedy = reasons::no_separators(&number);
        return Err(BadInput::new(text, reasons::range(), remedy));
    }
    let groups = cell.split(|character| character == '/' || is_blank(character));
    let groups: Vec<_> = groups.filter(|group| !group.is_empty()).collect();
    if groups.last().is_some_and(|last| matches!(NumberRange::read(last), Ok(Some(_)))) {
        let remedy = reasons::write_range(&number);
        return Err(BadInput::new(text, reasons::ambiguous().because(reasons::number_or_range()), remedy));
    }
    if may_be_several(&groups) {
        let remedy = reasons::write_list(&number, &groups.join(", "));
        return Err(BadInput::new(text, reasons::ambiguous().because(reasons::one_or_several()), remedy));
    }
    Ok(Some(number))
}

/// Recognises `4.3123E+10`.
fn has_exponent(text: &str) -> bool {
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else { return false };
    mantissa.split('.').all(is_digits) && exponent.strip_prefix('+').is_some_and(is_digits)
}

/// Returns whether groups of digits look like extensions of one PBX, or like whole numbers.
fn may_be_several(groups: &[&str]) -> bool {
    let [first, _, ..] = groups else { return false };
    let all = |holds: &dyn Fn(&str) -> bool| groups.iter().all(|group| is_digits(group) && holds(group));
    let are_extensions = !first.starts_with('0')
        && all(&|group| group.len() == first.len() && group.len() > 1)
        && (groups.len() == 2 && first.len() == 3
            || all(&|group| group[..1] == first[..1])
            || all(&|group| group.ends_with("00")));
    are_extensions || all(&|group| group.len() >= 7)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::DIGITS;

    #[test]
    fn an_area_code_with_its_zero_after_a_country_code_is_refused() {
        assert!(
            number("+49 (030) 123456")
                .unwrap_err()
                .remedy
                .to_string()
                .starts_with("write +49 (30) 123456 without the 0")
        );
        assert_eq!(number("(030) 123456").unwrap().as_deref(), Some("030123456"));
    }

    #[test]
    fn separators_of_people_are_removed() {
        for (written, number) in [
            ("100", "100"),
            (" 1 234-56 ", "123456"),
            ("+43 (1) 234/56", "+43123456"),
            ("+43 (0)1 23456", "+43123456"),
            ("(0)1 23456", "0123456"),
            ("01.234.56", "0123456"),
            ("555\u{2011}1212", "5551212"),
            ("\u{202A}+43 1 23456\u{202C}", "+43123456"),
            ("*97#", "*97#"),
        ] {
            assert_eq!(normalise_number(written).as_deref(), Some(number), "{written}");
        }
    }

    #[test]
    fn other_text_is_not_a_number() {
        for text in ["", "+", "-", "alice", "1XXX", "12+3", "++43", "１２", "1a", &"1".repeat(DIGITS + 1)] {
            assert_eq!(normalise_number(text), None, "{text}");
        }
    }

    #[test]
    fn a_typed_number_is_the_one_that_its_writer_meant() {
        for (typed, meant) in [
            ("101.0", "101"),
            ("'0301234", "0301234"),
            ("0043 (0)1 23456", "0043123456"),
            ("01.234.50", "0123450"),
            ("612 345 678", "612345678"),
            ("01 23 45 67 89", "0123456789"),
            ("555-1212", "5551212"),
            ("030-123", "030123"),
            ("2345-6789", "23456789"),
            ("*21*", "*21*"),
        ] {
            assert_eq!(number(typed), Ok(Some(meant.to_owned())), "{typed}");
        }
    }

    #[test]
    fn what_may_be_several_numbers_is_not_joined_to_one() {
        for (typed, reason) in [
            ("201 202", "one number or several"),
            ("201/305", "one number or several"),
            ("100 200 300", "one number or several"),
            ("0301234567 0407654321", "one number or several"),
            ("100-199", "a range"),
            ("101-110", "one number or a range"),
            ("4.3123E+10", "spreadsheet"),
        ] {
            assert!(number(typed).unwrap_err().fault_of("").to_string().contains(reason), "{typed}");
        }
    }
}
