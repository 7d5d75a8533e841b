//! Formats the answer of `vedette ctl phones`: the flow and the keys of each phone of a user.

use http_api::json::{FlowStatus, SubscriptionStatus, UserPhones, WatchingPhone};

use super::table::Align::{Left, Right};
use super::table::{Table, printable};
use super::view::{counted, fields, or_dash, span};

const UNKNOWN_OWNER: &str =
    "unknown: the manager under NODE does not answer, or is older than version 0.5.0.";

pub fn view(found: &UserPhones) -> String {
    let phones = counted(found.phones.len() as u32, "phone");
    let mut text = format!("{} has {phones} with subscriptions\n", printable(&found.user));
    for group in &found.missing_groups {
        text +=
            &format!("Keys may be missing: no manager from version 0.5.0 on answers for group {group}.\n");
    }
    for phone in &found.phones {
        text += &format!("\n{}\n{}", summary(phone), keys(phone));
    }
    let mut subscriptions = found.phones.iter().flat_map(|phone| &phone.subscriptions);
    if subscriptions.any(|subscription| subscription.is_due.is_none()) {
        text += &format!("\n{UNKNOWN_OWNER}\n");
    }
    text
}

fn summary(phone: &WatchingPhone) -> String {
    let flow = match &phone.flow {
        FlowStatus::Open => format!("open for at least {}", span(phone.flow_seconds)),
        FlowStatus::Closed => format!("closed for {}", span(phone.flow_seconds)),
        other => other.to_string(),
    };
    fields([
        ("phone", phone.contact.clone()),
        ("address", phone.address.clone()),
        ("transport", phone.transport.clone()),
        ("dispatcher", phone.dispatcher.clone()),
        ("flow", flow),
    ])
}

fn keys(phone: &WatchingPhone) -> String {
    let head = [
        ("KEY", Left),
        ("EVENT", Left),
        ("DUE", Left),
        ("EXPIRES", Right),
        ("NODE", Left),
        ("LAST NOTIFY", Left),
    ];
    let mut table = Table::new(head);
    for subscription in &phone.subscriptions {
        let list = if subscription.is_list { " (list)" } else { "" };
        let pending = if subscription.state == SubscriptionStatus::Pending { " (pending)" } else { "" };
        let due = match subscription.is_due {
            Some(true) => "yes",
            Some(false) => "no",
            None => "unknown",
        };
        table.row([
            format!("{}{list}{pending}", subscription.presentity),
            subscription.event.clone(),
            due.to_owned(),
            span(subscription.expires.into()),
            subscription.owner_name.clone(),
            or_dash(subscription.last_notify.clone()),
        ]);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use http_api::json::PhoneSubscription;

    use super::*;

    #[test]
    fn a_phone_is_shown_with_its_flow_and_its_keys() {
        let phone = WatchingPhone {
            contact: "sip:bob@10.1.1.7".into(),
            address: "198.51.100.7:40000".into(),
            transport: "UDP".into(),
            dispatcher: "10.0.0.1:7000".into(),
            flow: FlowStatus::Closed,
            flow_seconds: 130,
            subscriptions: vec![
                key(101, Some(true), "failed with 408"),
                key(102, Some(false), "accepted"),
                key(103, None, ""),
            ],
        };

        let text = view(&UserPhones {
            user: "sip:bob@lab.test".into(),
            phones: vec![phone],
            missing_groups: vec![],
        });

        let expected = "\
sip:bob@lab.test has 1 phone with subscriptions

phone       sip:bob@10.1.1.7
address     198.51.100.7:40000
transport   UDP
dispatcher  10.0.0.1:7000
flow        closed for 2m 10s

KEY               EVENT   DUE      EXPIRES  NODE  LAST NOTIFY
sip:101@lab.test  dialog  yes      10m 00s  m1    failed with 408
sip:102@lab.test  dialog  no       10m 00s  m1    accepted
sip:103@lab.test  dialog  unknown  10m 00s  m1    -
";
        assert_eq!(text, format!("{expected}\n{UNKNOWN_OWNER}\n"));
    }

    #[test]
    fn an_empty_list_names_the_groups_that_are_missing() {
        let text =
            view(&UserPhones { user: "sip:bob@lab.test".into(), phones: vec![], missing_groups: vec![2] });

        assert!(text.contains("has 0 phones") && text.contains("answers for group 2."), "{text}");
    }

    fn key(number: u32, is_due: Option<bool>, last_notify: &str) -> PhoneSubscription {
        PhoneSubscription {
            presentity: format!("sip:{number}@lab.test"),
            event: "dialog".into(),
            is_list: false,
            state: SubscriptionStatus::Active,
            expires: 600,
            call_id: number.to_string(),
            owner_name: "m1".into(),
            is_due,
            last_notify: last_notify.into(),
        }
    }
}
