//! Words the codes and the counts of an import in the language of the request. The API has these texts only in English.

use http_api::json::Imported;
use proto::v1::RowQuestion;
use sheets::ColumnMeaning;

use crate::language::{Language, t};

/// The value of each option, and the id of its text.
pub const ENCODINGS: [(&str, &str); 15] = [
    ("", "admin-column-detect"),
    ("utf-8", "admin-encoding-utf-8"),
    ("windows-1252", "admin-encoding-windows-1252"),
    ("macintosh", "admin-encoding-macintosh"),
    ("windows-1250", "admin-encoding-windows-1250"),
    ("windows-1257", "admin-encoding-windows-1257"),
    ("windows-1251", "admin-encoding-windows-1251"),
    ("windows-1253", "admin-encoding-windows-1253"),
    ("windows-1254", "admin-encoding-windows-1254"),
    ("windows-1255", "admin-encoding-windows-1255"),
    ("windows-1256", "admin-encoding-windows-1256"),
    ("shift_jis", "admin-encoding-shift-jis"),
    ("gbk", "admin-encoding-gbk"),
    ("big5", "admin-encoding-big5"),
    ("euc-kr", "admin-encoding-euc-kr"),
];

/// Returns the counts in words, such as "2 added, 0 changed, 5 unchanged".
pub fn summary(counts: &Imported) -> String {
    let [added, changed, hidden, blocked] = if counts.preview {
        ["admin-summary-to-add", "admin-summary-to-change", "admin-summary-to-hide", "admin-summary-to-block"]
    } else {
        ["admin-summary-added", "admin-summary-changed", "admin-summary-hidden", "admin-summary-blocked"]
    };
    let mut parts = vec![
        t(added).count(counts.added).to_string(),
        t(changed).count(counts.changed).to_string(),
        t("admin-summary-unchanged").count(counts.same).to_string(),
    ];
    for (count, id) in [
        (counts.hidden, hidden),
        (counts.blocked, blocked),
        (counts.skipped.saturating_sub(counts.waiting), "admin-summary-skipped"),
        (counts.waiting, "admin-summary-undecided"),
        (counts.refused, "admin-summary-refused"),
    ] {
        if count > 0 {
            parts.push(t(id).count(count).to_string());
        }
    }
    parts.join(", ")
}

/// Returns the text of a question by its event. `name` is that of the row.
pub fn question_text(question: &RowQuestion, name: &str) -> String {
    // A manager of level 5 sends no cards.
    let (Some(stored), Some(listed)) = (&question.stored, &question.listed) else {
        return question.text.clone();
    };
    let story = match question.event.as_str() {
        // The cards say more than a sentence that may only repeat one name.
        "uncertain" => t("admin-question-uncertain"),
        // The sentence of the API also names the source and what the two entries have in common.
        _ if Language::current().keeps_words_of_api() => return question.text.clone(),
        "returns_renamed" => t("admin-question-returns"),
        "renamed_after_return" => t("admin-question-renamed"),
        "new_id" => t("admin-question-new-id"),
        "new_name" => t("admin-question-new-name"),
        "number_in_use" => t("admin-question-in-use"),
        _ => return question.text.clone(),
    };
    let story = story
        .with("stored", name_and_address(&stored.name, &stored.address))
        .with("listed", name_and_address(name, &listed.address));
    if question.holder.is_empty() {
        return story.into();
    }
    format!("{story} {}", t("admin-question-holder").with("name", &question.holder))
}

pub fn meaning_label(meaning: ColumnMeaning) -> String {
    String::from(match meaning {
        ColumnMeaning::Ignored => t("admin-column-ignore"),
        ColumnMeaning::Extension => t("admin-column-extension"),
        ColumnMeaning::Phone => t("admin-column-phone"),
        ColumnMeaning::Aliases => t("admin-column-aliases"),
        ColumnMeaning::Name => t("admin-name"),
        ColumnMeaning::FirstName => t("admin-column-first-name"),
        ColumnMeaning::LastName => t("admin-column-last-name"),
        ColumnMeaning::CallerId => t("admin-column-caller-id"),
        ColumnMeaning::Department => t("admin-department"),
        ColumnMeaning::Email => t("admin-mail"),
        ColumnMeaning::VoicemailEmail => t("admin-column-voicemail-email"),
        ColumnMeaning::PersonId => t("admin-column-person-id"),
        ColumnMeaning::Role => t("admin-column-role"),
        ColumnMeaning::LimitedRole => t("admin-column-limited-role"),
        ColumnMeaning::AccountEnabled => t("admin-column-account-enabled"),
        ColumnMeaning::AccountDisabled => t("admin-column-account-disabled"),
        ColumnMeaning::UserType => t("admin-column-user-type"),
        ColumnMeaning::Domain => t("admin-domain"),
        ColumnMeaning::Context => t("admin-column-context"),
        ColumnMeaning::SipPassword => t("admin-column-sip-password"),
        ColumnMeaning::Ha1 => t("admin-column-ha1"),
        ColumnMeaning::Login => t("admin-column-login"),
        ColumnMeaning::Blocked => t("admin-column-blocked"),
        ColumnMeaning::Enabled => t("admin-column-enabled"),
        ColumnMeaning::PublishesForDomain => t("admin-column-publishes-for-domain"),
        ColumnMeaning::Text(name) => return name.to_owned(),
    })
}

/// Returns `Anna Berg (101@example.com)`, or only the part that is known.
fn name_and_address(name: &str, address: &str) -> String {
    match (name, address) {
        ("", known) | (known, "") => known.to_owned(),
        _ => format!("{name} ({address})"),
    }
}

#[cfg(test)]
mod tests {
    use sheets::COLUMN_MEANINGS;

    use super::*;

    #[test]
    fn the_english_summary_is_that_of_the_api() {
        for preview in [false, true] {
            let counts = Imported {
                preview,
                added: 1,
                hidden: 2,
                blocked: 3,
                skipped: 9,
                waiting: 4,
                ..Imported::default()
            };

            assert_eq!(summary(&counts), counts.summary());
        }
    }

    #[test]
    fn a_column_has_the_english_label_that_a_refusal_quotes() {
        for &(meaning, _, label) in COLUMN_MEANINGS {
            assert_eq!(meaning_label(meaning), label);
        }
    }
}
