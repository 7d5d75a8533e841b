//! The form of a preview: what it shows, and the choices that it sends back.

use std::collections::BTreeSet;

use api::features::imports::Import;
use http_api::query::{ImportOrigin, ImportQuery};
use proto::v1;
use provisioning::RowAction;
use sha2::{Digest, Sha256};
use sheets::{COLUMN_MEANINGS, ColumnMeaning, MAX_CHOICES, SheetColumn};

use super::words::{ENCODINGS, meaning_label, question_text, summary};
use crate::language::{Phrase, t};
use crate::view::role_label;
use crate::visitor::{Fields, sentence};

/// The rows that a preview shows.
const MAX_ROWS: usize = 2_000;
/// The missing people that a preview shows, and the people with disabled accounts.
const MAX_ABSENT: usize = 1_000;

#[derive(Default)]
pub struct Preview {
    pub query: ImportQuery,
    pub source: String,
    pub domain: String,
    /// The file in base64; empty if it is too large.
    pub kept: String,
    /// The SHA-256 of the file; empty for other sources.
    pub hash: String,
    /// See [`fingerprint`].
    pub seen: String,
    pub encodings: Vec<SelectOption>,
    pub columns: Vec<PreviewColumn>,
    /// False if the file or the source is refused.
    pub has_plan: bool,
    /// An import would change something, or could after a choice in this form.
    pub has_work: bool,
    pub summary: String,
    pub warnings: Vec<String>,
    /// The rows that wait, or that the administrator has decided.
    pub questions: Vec<PreviewRow>,
    pub rows: Vec<PreviewRow>,
    pub left_out: usize,
    pub refused: usize,
    /// The people whom the import erases.
    pub replaced: Vec<String>,
    pub absent: Vec<AbsentGroup>,
    pub needs_confirmation: bool,
    /// The import moves or locks out the administrator who sends it.
    pub logs_sender_out: bool,
}

pub struct SelectOption {
    pub value: String,
    pub label: String,
    pub is_selected: bool,
}

pub struct PreviewColumn {
    pub name: String,
    pub example: String,
    pub options: Vec<SelectOption>,
}

pub struct PreviewRow {
    pub planned: v1::PlannedRow,
    /// The line in a file, and else the address.
    pub key: String,
    pub outcome: Phrase,
    pub can_skip: bool,
    pub is_skipped: bool,
    pub is_same: bool,
    is_different: bool,
    pub replaces: bool,
    /// The form has asked about the same people. Otherwise its decision is not selected again.
    was_asked: bool,
}

/// The stored person or the new entry of a question.
pub struct QuestionCard {
    pub title: Phrase,
    /// Those that have a value.
    pub facts: Vec<CardFact>,
}

pub struct CardFact {
    pub label: Phrase,
    pub value: String,
    pub differs: bool,
}

/// The people who are missing, or those with disabled accounts.
pub struct AbsentGroup {
    pub is_disabled: bool,
    pub count: usize,
    /// A hash of all these people.
    pub question: String,
    pub people: Vec<AbsentRow>,
}

pub struct AbsentRow {
    pub person: v1::AbsentPerson,
    pub is_kept: bool,
}

/// Returns the choices in a form, as a preview.
pub fn query_of(fields: &Fields) -> ImportQuery {
    let text = |name: &str| Some(fields.get(name).to_owned()).filter(|text| !text.is_empty());
    let skipped: BTreeSet<_> = fields.all("row").filter_map(|item| item.strip_prefix("skip:")).collect();
    let list = |name: &str, prefix: &str| {
        let items: Vec<_> = fields
            .all(name)
            // A renaming row has two boxes, and "Skip" wins.
            .filter(|item| item.strip_prefix("different:").is_none_or(|row| !skipped.contains(row)))
            .filter_map(|item| item.strip_prefix(prefix))
            .collect();
        (!items.is_empty()).then(|| items.join(","))
    };
    let complete = text("complete").is_some();
    ImportQuery {
        source: match fields.get("source") {
            "accounts" => Some(ImportOrigin::Accounts),
            "pbx" => Some(ImportOrigin::Pbx),
            "waiting" => Some(ImportOrigin::Waiting),
            _ => None,
        },
        preview: true,
        domain: text("domain"),
        columns: list("column", ""),
        encoding: text("encoding"),
        skip: list("row", "skip:"),
        same: list("row", "same:"),
        replace: list("row", "replace:"),
        different: list("row", "different:"),
        new_ids: text("new_ids").is_some(),
        complete,
        hide_missing: complete && text("hide_missing").is_some(),
        confirm: text("confirm").is_some(),
        block_disabled: text("block_disabled").is_some(),
        keep: list("keep", ""),
    }
}

/// Returns a hash of the choices whose effect the administrator must see before the import; empty if there are no such choices.
pub fn fingerprint(query: &ImportQuery) -> String {
    let lists = [&query.columns, &query.encoding, &query.replace].into_iter().flatten();
    let mut items: BTreeSet<_> = lists.flat_map(|list| list.split(',')).collect();
    items.retain(|item| !item.is_empty() && !item.ends_with("=auto"));
    if query.complete {
        items.insert("complete");
    }
    if items.is_empty() {
        return String::new();
    }
    sip::hex(&Sha256::digest(Vec::from_iter(items).join(",")))
}

impl Preview {
    pub fn new(fields: &Fields, mut columns: Vec<SheetColumn>, import: Option<Import>) -> Preview {
        columns.sort_by_key(|column| column.meaning == ColumnMeaning::Ignored && !column.is_chosen);
        columns.truncate(MAX_CHOICES);
        // The form also sends back the choices that the tenant has kept.
        let chosen = columns.iter().filter(|column| column.is_chosen);
        let chosen: Vec<_> =
            chosen.map(|column| format!("{}={}", column.key, column.meaning.name())).collect();
        let query = ImportQuery { columns: Some(chosen.join(",")), ..query_of(fields) };
        let encodings = ENCODINGS.map(|(value, label)| SelectOption {
            value: value.to_owned(),
            label: t(label).into(),
            is_selected: value == fields.get("encoding"),
        });
        let mut preview = Preview {
            seen: fingerprint(&query),
            query,
            source: fields.get("source").to_owned(),
            domain: fields.get("domain").to_owned(),
            encodings: encodings.into(),
            columns: columns.into_iter().map(PreviewColumn::of).collect(),
            ..Preview::default()
        };
        if let Some(import) = import {
            preview.add_plan(fields, import);
        }
        preview
    }

    /// Returns whether the form has shown the people whom its decisions affect in this preview, and accepts the sender's log-out.
    pub fn was_asked_by(&self, fields: &Fields) -> bool {
        let mut decided = self.questions.iter().filter(|row| row.is_answered());
        let mut changed = self.absent.iter().filter(|group| {
            if group.is_disabled { self.query.block_disabled } else { self.query.hide_missing }
        });
        decided.all(|row| row.was_asked)
            && changed.all(|group| fields.all("question").any(|asked| asked == group.question))
            && (!self.logs_sender_out || !fields.get("log_out").is_empty())
    }

    /// Returns whether one box can answer several questions.
    pub fn offers_new_ids(&self) -> bool {
        let questions = self.questions.iter().flat_map(|row| &row.planned.question);
        self.query.new_ids || questions.filter(|question| question.event == "new_id").count() > 1
    }

    fn add_plan(&mut self, fields: &Fields, import: Import) {
        self.has_plan = true;
        self.summary = summary(&import.counts(true));
        self.refused = import.count(RowAction::Refused);
        self.needs_confirmation = import.plan.needs_confirmation;
        self.logs_sender_out = import.plan.logs_sender_out;
        // The questions have a part of their own.
        let warnings = import.warnings_without_questions();
        self.warnings = warnings.map(|warning| sentence(&warning).replace('`', "\"")).collect();

        let kept: BTreeSet<_> = fields.all("keep").collect();
        for is_disabled in [false, true] {
            let all = import.plan.absent.iter().filter(|person| person.is_disabled == is_disabled);
            let count = all.clone().count();
            let question = short_hash(all.clone().flat_map(|person| [&person.address, &person.name]));
            let shown = all.take(MAX_ABSENT).cloned();
            let people =
                shown.map(|person| AbsentRow { is_kept: kept.contains(person.address.as_str()), person });
            if count > 0 {
                self.absent.push(AbsentGroup { is_disabled, count, question, people: people.collect() });
            }
        }

        let decisions: BTreeSet<_> = fields.all("row").filter_map(|item| item.split_once(':')).collect();
        let is_file = self.query.source.is_none();
        let mut rows: Vec<_> =
            import.plan.rows.into_iter().map(|row| PreviewRow::of(row, is_file, &decisions)).collect();
        // A row with a choice must stay in the form, or the next request would lack that choice.
        rows.sort_by_cached_key(|row| {
            let has_choice = row.is_skipped || row.is_answered();
            (!has_choice, !row.planned.waits, !row.can_skip, RowAction::named(&row.planned.action))
        });
        self.left_out = rows.len().saturating_sub(MAX_ROWS);
        rows.truncate(MAX_ROWS);
        let asked: BTreeSet<_> = fields.all("question").collect();
        for row in &mut rows {
            row.was_asked = asked.contains(row.question().as_str());
        }
        self.has_work =
            !self.absent.is_empty() || self.seen != fields.get("seen") || rows.iter().any(|row| row.can_skip);
        let replacing = rows
            .iter()
            .filter(|row| row.replaces && row.was_asked && !row.planned.spares_holder)
            .map(|row| &row.planned);
        self.replaced = replacing.map(|row| format!("{} ({})", row.holder, row.address)).collect();
        (self.questions, self.rows) =
            rows.into_iter().partition(|row| row.planned.waits || row.is_answered());
    }
}

impl PreviewColumn {
    fn of(column: SheetColumn) -> PreviewColumn {
        let option = |name: &str, label: String, is_selected: bool| SelectOption {
            value: format!("{}={name}", column.key),
            label,
            is_selected,
        };
        let guess = if column.is_chosen {
            t("admin-column-detect")
        } else {
            t("admin-column-guessed").with("meaning", meaning_label(column.meaning))
        };
        let mut options = vec![option("auto", guess.into(), !column.is_chosen)];
        for &(meaning, name, _) in COLUMN_MEANINGS {
            options.push(option(name, meaning_label(meaning), column.is_chosen && meaning == column.meaning));
        }
        PreviewColumn { name: column.name, example: column.example, options }
    }
}

impl PreviewRow {
    /// Returns a hash of the two people between whom the administrator decides.
    pub fn question(&self) -> String {
        short_hash([&self.key, &self.planned.name, &self.planned.holder])
    }

    /// Returns the question, or why the row waits without a question.
    pub fn text(&self) -> String {
        match &self.planned.question {
            Some(question) => question_text(question, &self.planned.name),
            None => t("admin-question-waits")
                .with("name", &self.planned.name)
                .with("address", &self.planned.address)
                .with("reason", &self.planned.detail)
                .into(),
        }
    }

    /// Returns whether `detail` says more than the question.
    pub fn has_detail(&self) -> bool {
        self.planned.question.as_ref().is_some_and(|question| question.text != self.planned.detail)
    }

    /// Returns the two cards of the question; none if the row has no question.
    pub fn cards(&self) -> Vec<QuestionCard> {
        let Some(v1::RowQuestion { stored: Some(stored), listed: Some(listed), .. }) = &self.planned.question
        else {
            return Vec::new();
        };
        let mut cards = vec![
            QuestionCard { title: t("admin-question-stored"), facts: Vec::new() },
            QuestionCard { title: t("admin-question-new"), facts: Vec::new() },
        ];
        let (stored_role, listed_role) = (role_label(&stored.role), role_label(&listed.role));
        let state = |id: &'static str| if stored.has_left { t(id).to_string() } else { String::new() };
        let (stored_state, listed_state) = (state("admin-has-left"), state("admin-question-listed-again"));
        for (label, old, new) in [
            ("admin-name", &stored.name, &listed.name),
            ("admin-number", &stored.address, &listed.address),
            ("admin-mail", &stored.email, &listed.email),
            ("admin-department", &stored.department, &listed.department),
            ("admin-role", &stored_role, &listed_role),
            ("admin-question-state", &stored_state, &listed_state),
        ] {
            // An empty cell keeps the stored value, and so is no difference.
            let differs = !new.is_empty() && old != new;
            for (card, value) in cards.iter_mut().zip([old, new]).filter(|(_, value)| !value.is_empty()) {
                card.facts.push(CardFact { label: t(label), value: value.clone(), differs });
            }
        }
        cards
    }

    /// Returns the answers that have an effect on the row. `sender` is the address of the administrator, whom no import displaces.
    pub fn decisions(&self, sender: &str) -> Vec<SelectOption> {
        let v1::PlannedRow { address, holder, spares_holder, question: Some(question), .. } = &self.planned
        else {
            return Vec::new();
        };
        let option = |choice: &str, label: String, is_chosen: bool| SelectOption {
            value: format!("{choice}:{}", self.key),
            label,
            is_selected: is_chosen && self.was_asked,
        };
        let mut options = Vec::new();
        if question.may_be_same {
            options.push(option("same", t("admin-question-same").into(), self.is_same));
        }
        if address == sender {
            return options;
        }
        let (keep, erase) = if question.may_be_same {
            (t("admin-question-two-keep"), t("admin-question-two-erase"))
        } else {
            (t("admin-question-hand-over-keep"), t("admin-question-hand-over-erase"))
        };
        options.push(option("different", keep.with("name", holder).into(), self.is_different));
        if !spares_holder {
            options.push(option("replace", erase.with("name", holder).into(), self.replaces));
        }
        options
    }

    fn is_answered(&self) -> bool {
        self.is_same || self.is_different || self.replaces
    }

    /// `decisions` has each choice with the key of its row.
    fn of(planned: v1::PlannedRow, is_file: bool, decisions: &BTreeSet<(&str, &str)>) -> PreviewRow {
        let key = if is_file { planned.line.to_string() } else { planned.address.clone() };
        let [is_skipped, is_same, replaces, is_different] = ["skip", "same", "replace", "different"]
            .map(|choice| decisions.contains(&(choice, key.as_str())));
        let (outcome, has_effect) = match RowAction::named(&planned.action) {
            Some(RowAction::Add) => (t("admin-preview-result-add"), true),
            Some(RowAction::Change) => (t("admin-preview-result-change"), true),
            Some(RowAction::Refused) => (t("admin-preview-result-refused"), true),
            Some(RowAction::Same) => (t("admin-preview-result-same"), false),
            Some(RowAction::Skipped) | None => (t("admin-preview-result-skipped"), planned.waits),
        };
        PreviewRow {
            planned,
            key,
            outcome,
            can_skip: has_effect || is_skipped,
            is_skipped,
            is_same,
            is_different: is_different && !is_skipped,
            replaces,
            was_asked: false,
        }
    }
}

fn short_hash<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let mut hash = Sha256::new();
    for text in texts {
        hash.update(text);
        hash.update("\n");
    }
    sip::hex(&hash.finalize()[..8])
}
