//! The questions of a new list do not wait behind those of other lists that billing is slow to answer.

use crate::agent::testing::config;
use crate::auth::{Authorisation, Invalidated};
use crate::config::AgentConfig;
use crate::context::AgentOutput;
use crate::driver::Input;
use crate::subscriber::testing::Office;

#[test]
fn the_lists_of_one_domain_leave_open_questions_for_another_domain() {
    let mut office = office();
    begin_lists(&mut office, "lab.test", 10);

    begin_lists(&mut office, "other.test", 1);

    assert_eq!(["lab.test", "other.test"].map(|domain| open_entries(&office, domain)), [32, 5]);
}

#[test]
fn a_new_list_does_not_wait_for_the_repeated_questions_of_its_domain() {
    let mut office = office();
    office.is_billing_slow = false;
    begin_lists(&mut office, "lab.test", 10);
    office.is_billing_slow = true;
    office.input(Input::Invalidated(Invalidated::All));
    answer_lists(&mut office);
    assert_eq!(open_entries(&office, "lab.test"), 32);

    office.watch_list("new@lab.test", &["k9@lab.test"]);
    answer_lists(&mut office);

    assert!(office.questions.iter().filter_map(entry_of).any(|entry| entry == "k9@lab.test"));
}

#[test]
fn while_billing_fails_a_list_repeats_one_question_at_a_time() {
    let mut office = office();
    office.is_billing_slow = false;
    begin_lists(&mut office, "lab.test", 1);
    office.is_billing_slow = true;
    office.input(Input::Invalidated(Invalidated::All));
    answer_lists(&mut office);

    let open = [Authorisation::unavailable(), Authorisation::allowed()].map(|answer| {
        for question in std::mem::take(&mut office.questions) {
            let AgentOutput::Authorise { ticket, .. } = question else { continue };
            office.input_at_once(Input::Authorisation(ticket, answer.clone()));
        }
        office.wait(1_000);
        open_entries(&office, "lab.test")
    });

    assert_eq!(open, [1, 4]);
}

fn office() -> Office {
    let domains = vec!["lab.test".into(), "other.test".into()];
    let mut office = Office::start(AgentConfig { domains, ..config(false) });
    office.is_billing_slow = true;
    office
}

/// Subscribes phones to five keys each.
fn begin_lists(office: &mut Office, domain: &str, phones: usize) {
    let keys = [0, 1, 2, 3, 4].map(|key| format!("k{key}@{domain}"));
    for phone in 0..phones {
        office.watch_list(&format!("u{phone}@{domain}"), &keys.each_ref().map(String::as_str));
        answer_lists(office);
    }
}

/// Answers the questions about the lists themselves, and leaves those about their entries open.
fn answer_lists(office: &mut Office) {
    while let Some(place) = office.questions.iter().position(|question| entry_of(question).is_none()) {
        let Some(AgentOutput::Authorise { ticket, .. }) = office.questions.remove(place) else { continue };
        office.input(Input::Authorisation(ticket, Authorisation::allowed()));
    }
}

fn open_entries(office: &Office, domain: &str) -> usize {
    office.questions.iter().filter_map(entry_of).filter(|entry| entry.ends_with(domain)).count()
}

fn entry_of(output: &AgentOutput) -> Option<&str> {
    let AgentOutput::Authorise { question, .. } = output else { return None };
    Some(question.subject.presentity.as_str()).filter(|presentity| presentity.starts_with('k'))
}
