//! Reads what an administrator has chosen for an import. The API, `ctl` and the page all state it as an [`ImportQuery`].

use std::collections::BTreeSet;

use http_api::query::{ImportOrigin, ImportQuery};
use proto::v1::{self, ImportSource, RowChoice};
use sheets::{COLUMN_MEANINGS, ColumnChoices};

use crate::error::{ApiError, ApiResult};

/// Returns the request for the managers, without the rows of a file.
pub fn request(query: &ImportQuery) -> ApiResult<v1::ImportRequest> {
    if query.source.is_some() && (query.columns.is_some() || query.encoding.is_some()) {
        return Err(ApiError::bad_request(
            "only a file has columns and an encoding",
            "leave them out, or send a file",
        ));
    }
    let source = match query.source {
        None => ImportSource::Rows,
        Some(ImportOrigin::Accounts) => ImportSource::Accounts,
        Some(ImportOrigin::Pbx) => ImportSource::Pbx,
        Some(ImportOrigin::Waiting) => ImportSource::Waiting,
    };
    let is_complete = query.complete || query.hide_missing;
    if is_complete && source == ImportSource::Waiting {
        return Err(ApiError::bad_request(
            "the waiting rows are no complete list",
            "import a file to find the missing people",
        ));
    }
    Ok(v1::ImportRequest {
        source: source.into(),
        domain: query.domain.clone().unwrap_or_default(),
        is_preview: query.preview,
        decisions: decisions(query)?,
        is_complete,
        hides_missing: query.hide_missing,
        is_confirmed: query.confirm,
        accepts_new_ids: query.new_ids,
        blocks_disabled: query.block_disabled,
        kept: items(query.keep.as_deref()).map(address).collect::<Result<_, _>>()?,
        ..Default::default()
    })
}

pub fn columns(query: &ImportQuery) -> ApiResult<ColumnChoices> {
    ColumnChoices::read(items(query.columns.as_deref())).map_err(|reason| {
        let names: Vec<_> = COLUMN_MEANINGS.iter().map(|(_, name, _)| *name).collect();
        ApiError::bad_request(reason, format!("write COLUMN=MEANING with one of auto, {}", names.join(", ")))
    })
}

/// Returns the choices that a tenant has kept, and a warning for each choice that cannot be read.
pub fn kept_columns<'a>(stored: impl Iterator<Item = &'a str>) -> (ColumnChoices, Vec<String>) {
    let mut kept = ColumnChoices::default();
    let mut warnings = Vec::new();
    for item in stored {
        match ColumnChoices::read([item]) {
            Ok(choice) => kept = kept.updated(&choice),
            Err(reason) => warnings.push(format!(
                "the kept choice {item:?} is dropped, because {reason}; check the guess for that column"
            )),
        }
    }
    (kept, warnings)
}

/// Refuses a decision about a row that the file lacks. Otherwise a typing error would import the row that was to be passed over.
pub fn check_rows(request: &v1::ImportRequest) -> ApiResult<()> {
    if request.decisions.is_empty() {
        return Ok(());
    }
    let lines: BTreeSet<_> = request.rows.iter().map(|row| row.line).collect();
    let mut unknown: BTreeSet<_> =
        request.decisions.iter().map(|decision| decision.address.as_str()).collect();
    for row in &request.rows {
        let address = row.fields.as_ref().map_or("", |fields| fields.address.trim_start_matches("sip:"));
        unknown.remove(address);
        if !row.is_extension {
            provisioning::extensions_in(address).for_each(|extension| _ = unknown.remove(extension));
        }
    }
    for v1::RowDecision { line, address, .. } in &request.decisions {
        let error = match line {
            0 if unknown.contains(address.as_str()) => {
                format!("no row of the file has the address {address}")
            }
            1.. if !lines.contains(line) => format!("line {line} of the file has no person"),
            _ => continue,
        };
        return Err(ApiError::bad_request(
            error,
            "name a line of the preview, or an address with its domain",
        ));
    }
    Ok(())
}

fn decisions(query: &ImportQuery) -> ApiResult<Vec<v1::RowDecision>> {
    let mut choices = BTreeSet::new();
    for (rows, choice) in [
        (&query.skip, RowChoice::PassOver),
        (&query.different, RowChoice::DifferentPerson),
        (&query.same, RowChoice::SamePerson),
        (&query.replace, RowChoice::Successor),
    ] {
        for item in items(rows.as_deref()) {
            // Only the lines of a file stay the same between the preview and the import.
            let row = match item.parse::<u32>() {
                Ok(line @ 1..) if query.source.is_none() => (line, String::new()),
                _ => (0, address(item)?),
            };
            // Only `same` and `replace` go together: they move a person to the address of a leaver, who is erased.
            let is_contradicted = |other| other != choice && choices.contains(&(row.clone(), other));
            if is_contradicted(RowChoice::PassOver) || is_contradicted(RowChoice::DifferentPerson) {
                return Err(ApiError::bad_request(format!("the row {item} has two decisions"), "keep one"));
            }
            choices.insert((row, choice));
        }
    }
    Ok(choices
        .into_iter()
        .map(|((line, address), choice)| v1::RowDecision { line, address, choice: choice.into() })
        .collect())
}

fn address(item: &str) -> ApiResult<String> {
    let uri = sheets::address(item, "").map_err(|_| {
        ApiError::bad_request(
            format!("{item:?} is no address with a domain"),
            "write it as the preview does, such as 101@acme.example",
        )
    })?;
    Ok(uri.trim_start_matches("sip:").to_owned())
}

fn items(list: Option<&str>) -> impl Iterator<Item = &str> {
    list.unwrap_or_default().split(',').map(str::trim).filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_kept_choice_gets_a_warning_and_leaves_the_others() {
        let (kept, warnings) = kept_columns(["farbe=colour", "wer=name"].into_iter());

        assert_eq!(kept.items(), ["wer=name"]);
        assert!(warnings.concat().contains("farbe=colour"));
    }
}
