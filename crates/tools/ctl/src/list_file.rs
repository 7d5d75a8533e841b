//! Reads the file of `vedette ctl list --set`: a table from a spreadsheet, the JSON of the API, or an entry in each line.

use csv::{ReaderBuilder, StringRecord, Trim};
use http_api::json::List;
use notation::{ListedParty, Party};

/// The heads of columns, in lower case and without spaces. If a table has several of a kind, the first here counts.
const ADDRESS_HEADS: [&str; 9] =
    ["sipaddress", "uri", "sipuri", "entry", "extension", "ext", "address", "number", "user"];
const NAME_HEADS: [&str; 4] = ["name", "displayname", "fullname", "label"];
const NAME_PARTS: [&[&str]; 2] = [&["firstname", "givenname"], &["lastname", "surname"]];

/// The error is the reason and the remedy.
pub fn read(text: &str) -> Result<List, String> {
    if text.trim_start().starts_with('{') {
        return serde_json::from_str(text).map_err(|error| format!("the JSON is not understood: {error}"));
    }
    let tables = b",;\t|".iter().filter_map(|&delimiter| table(text, delimiter));
    // With a wrong delimiter the head has one cell.
    match tables.max_by_key(|(columns, _)| *columns) {
        Some((_, list)) => list,
        None => Ok(List { entries: vec![text.to_owned()], ..List::default() }),
    }
}

/// Returns the number of columns and the entries; `None` if no row is a head. Rows above the head are a title.
fn table(text: &str, delimiter: u8) -> Option<(usize, Result<List, String>)> {
    let mut format = ReaderBuilder::new();
    let reader = format
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All)
        .delimiter(delimiter)
        .from_reader(text.as_bytes());
    let mut rows = reader.into_records().map_while(Result::ok);
    let mut title = rows.by_ref().take_while(|row| !row.as_slice().contains('@'));
    let (address, head) = title.find_map(|row| Some((column(&row, &ADDRESS_HEADS)?, row)))?;
    let (name, domain) = (column(&head, &NAME_HEADS), column(&head, &["domain"]));
    let (mut list, mut rows) = (List::default(), rows.peekable());
    let name_parts = NAME_PARTS.map(|heads| column(&head, heads));
    let begin = |row: &StringRecord| row.position().map_or(0, |position| position.byte() as usize);
    while let Some(row) = rows.next() {
        if row.as_slice().is_empty() || row == head {
            continue;
        }
        let line = row.position().map_or(0, csv::Position::line);
        let refusal = |reason: &str| Some((head.len(), Err(format!("line {line} {reason}"))));
        // A quote that is not closed joins the following rows to this row.
        let written = text
            .get(begin(&row)..rows.peek().map_or(text.len(), begin))
            .unwrap_or_default()
            .trim_matches(['\r', '\n']);
        if let Some(reason) = sheets::misquoted(written, delimiter.into()).filter(|_| written.contains('\n'))
        {
            return refusal(&format!("is ambiguous, because {reason}"));
        }
        if row.iter().skip(head.len()).any(|cell| !cell.is_empty()) {
            return refusal("has more cells than the head; write a name with a separator in quotes");
        }
        let Some(entry) = row.get(address).filter(|entry| !entry.is_empty()) else {
            return refusal(&format!(
                "has nothing in the column {:?}; fill it in, or remove the line",
                &head[address]
            ));
        };
        if notation::parties(entry).is_ok_and(|parties| parties.len() > 1) {
            return refusal(
                "has several entries in one cell, or a number with a comma; write one entry in each line",
            );
        }
        let cell = |column: Option<usize>| row.get(column?).filter(|cell| !cell.is_empty());
        let entry = match cell(domain).filter(|_| !entry.contains('@')) {
            Some(domain) => format!("{}@{domain}", entry.trim_suffix(".0")),
            None => entry.to_owned(),
        };
        let joined = name_parts.into_iter().filter_map(cell).collect::<Vec<_>>().join(" ");
        if let Some(name) = cell(name).or(Some(&*joined).filter(|joined| !joined.is_empty())) {
            let is_range = |parties: Vec<ListedParty<'_>>| {
                matches!(parties[..], [ListedParty { party: Party::Range(_), .. }])
            };
            if notation::parties(&entry).is_ok_and(is_range) {
                return refusal(
                    "gives one name to a range; write a line for each number, or remove the name",
                );
            }
            if list.names.insert(entry.clone(), name.to_owned()).is_some_and(|earlier| earlier != name) {
                return refusal(&format!("gives {entry} a second name; remove one of its lines"));
            }
        }
        list.entries.push(entry);
    }
    Some((head.len(), Ok(list)))
}

fn column(row: &StringRecord, heads: &[&str]) -> Option<usize> {
    let plain =
        |cell: &str| cell.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase();
    let cells: Vec<_> = row.iter().map(plain).collect();
    heads.iter().find_map(|head| cells.iter().position(|cell| cell == head))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_belongs_to_one_entry() {
        assert!(
            read("extension,name\n101,Ann\n101,Bob\n")
                .unwrap_err()
                .starts_with("line 3 gives 101 a second name")
        );
        assert!(
            read("extension,name\n101..103,Sales\n")
                .unwrap_err()
                .starts_with("line 2 gives one name to a range")
        );
        assert!(read("extension,name\n101,Ann\n101,Ann\n102..103,\n").is_ok());
    }

    #[test]
    fn a_table_is_read_as_spreadsheets_save_it() {
        for text in [
            "address,name\n101,\"Miller, Bob\"\nann@x,\n",
            "Keys of the reception;;\r\n\r\nDisplay Name;Room;Extension\r\nMiller, Bob;7; 101 \r\n;;\r\n;8;ann@x",
            "user,domain,name\n101,,\"Miller, Bob\"\nann,x,\n",
            "sep=\t\nName\tURI\nMiller, Bob\t101\n\tann@x",
            r#"{"entries": [101, "ann@x"], "names": {"101": "Miller, Bob"}}"#,
        ] {
            let list = read(text).unwrap();

            assert_eq!(list.entries, ["101", "ann@x"], "{text}");
            assert_eq!(list.names, [("101".to_owned(), "Miller, Bob".to_owned())].into(), "{text}");
        }
    }

    #[test]
    fn a_quote_that_is_not_closed_is_refused() {
        for rest in ["bob,Bob\ncarol,Carol\n", "bob,\"Bob\"\n"] {
            let refusal = read(&format!("extension,name\nalice,\"Alice\n{rest}")).unwrap_err();

            assert!(refusal.starts_with("line 2 is ambiguous"), "{refusal}");
        }
        assert!(read("extension,note\nalice,\"two\nlines\"\nbob,\n").is_ok());
    }

    #[test]
    fn a_name_may_be_in_two_columns() {
        assert_eq!(read("Number,FirstName,LastName\n101,Front,Desk\n").unwrap().names["101"], "Front Desk");
    }

    #[test]
    fn a_row_is_not_left_out_without_a_word() {
        assert!(read("name,address\nBob,\n").unwrap_err().starts_with("line 2 has nothing"));
        assert!(read("name,address\nMiller, Bob,101\n").unwrap_err().starts_with("line 2 has more cells"));
        assert!(read("number\n\"1,003\"\n").unwrap_err().starts_with("line 2 has several"));
        assert_eq!(read("bob@x\nuser\n").unwrap().entries, ["bob@x\nuser\n"]);
    }
}
