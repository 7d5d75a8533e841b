//! What each source knows of an employee, with its default mapping.

use proto::v1::{ImportRow, PersonFields};

use super::company::{Company, Employee};
use crate::{ImportOptions, RowSource, ScimNumber, ScimUser};

const SHARED_MAILBOX: &str = "info@mail.test";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Source {
    FileWithIds,
    FileWithMails,
    FileWithNames,
    /// Its `externalId` is the nickname, and it deletes a leaver some time after the deactivation.
    Entra,
    /// Its `externalId` is never used again, and it only deactivates.
    Okta,
    /// An accounts file with names only.
    Accounts,
    /// Has ids, and the mail addresses that the employees type.
    Billing,
    BillingWithoutIds,
    /// Spells `Berg Joerg`.
    Pbx,
    Vouching,
}

use Source::*;

impl Source {
    /// Returns each source alone, and each pair that a tenant can have.
    pub fn combinations() -> Vec<Vec<Source>> {
        let all = [
            FileWithIds,
            FileWithMails,
            FileWithNames,
            Entra,
            Okta,
            Accounts,
            Billing,
            BillingWithoutIds,
            Pbx,
            Vouching,
        ];
        let mut combinations = Vec::new();
        for (place, &one) in all.iter().enumerate() {
            combinations.push(vec![one]);
            let fits = |other: &&Source| {
                !(one.is_scim() && other.is_scim() || one.has_accounts() && other.has_accounts())
            };
            combinations.extend(all[..place].iter().filter(fits).map(|&other| vec![one, other]));
        }
        combinations
    }

    pub fn is_scim(self) -> bool {
        matches!(self, Entra | Okta)
    }

    pub fn has_accounts(self) -> bool {
        matches!(self, Accounts | Billing | BillingWithoutIds)
    }

    pub fn has_ids(self) -> bool {
        matches!(self, FileWithIds | Entra | Okta | Billing)
    }

    pub fn options(self) -> ImportOptions {
        let source = match self {
            Entra | Okta => return ImportOptions { source: RowSource::Scim, ..ImportOptions::default() },
            Accounts | Billing | BillingWithoutIds => RowSource::Supply,
            Pbx => RowSource::Pbx,
            _ => RowSource::File,
        };
        ImportOptions {
            source,
            supplier: format!("{self:?}"),
            is_complete: true,
            hides_missing: true,
            ..ImportOptions::default()
        }
    }

    /// Returns whether the source lists phones, and so only the employees with numbers.
    pub fn has_phones(self) -> bool {
        self == Pbx || self.has_accounts()
    }

    /// `hides_numbers`: another source has the phones, so this source may lack numbers.
    pub fn list(self, company: &Company, hides_numbers: bool) -> Vec<ImportRow> {
        let is_listed =
            |employee: &&Employee| employee.is_active && (employee.number.is_some() || !self.has_phones());
        let listed = || company.employees.iter().filter(is_listed);
        let mut rows = crate::import::tests::numbered(listed().map(|employee| PersonFields {
            address: self.number(employee, hides_numbers).map(address_of).unwrap_or_default(),
            name: Some(match self {
                Pbx | Accounts if company.habits.shortens_names => employee.short_name(),
                Pbx => format!("{} {}", employee.family_name, employee.given_name.replace('ö', "oe")),
                _ => employee.name(),
            }),
            department: Some(employee.key.clone()),
            email: self.mail(company, employee),
            supplier_id: match self {
                FileWithIds => Some(employee.staff_number.clone()),
                _ => self.has_ids().then(|| employee.key.clone()),
            },
            ..PersonFields::default()
        }));
        // A directory gives a person without a number the user name as the address.
        for (row, employee) in rows.iter_mut().zip(listed()) {
            if self.number(employee, hides_numbers) != employee.number {
                row.other_address = address_of(&employee.nickname);
            }
        }
        rows
    }

    pub fn user(self, company: &Company, employee: &Employee, hides_numbers: bool) -> ScimUser {
        let number = match employee.number {
            Some(_) => self.number(employee, hides_numbers),
            None => company.switchboard(),
        };
        ScimUser {
            user_name: employee.mail(),
            external_id: if self == Entra { employee.nickname.clone() } else { employee.key.clone() },
            name: Some(employee.name()),
            department: Some(employee.key.clone()),
            email: Some(employee.mail()),
            number: number.map(|number| ScimNumber::Work(number.to_string())),
            is_active: Some(employee.is_active),
            attributes: Vec::new(),
        }
    }

    fn number(self, employee: &Employee, hides_numbers: bool) -> Option<u32> {
        // A row without a number needs an id or a mail address of its own.
        let has_key = self.has_ids() || self == FileWithMails && !employee.uses_shared_mailbox;
        let is_hidden = hides_numbers && has_key && !self.has_phones() && employee.may_lack_number();
        employee.number.filter(|_| !is_hidden)
    }

    fn mail(self, company: &Company, employee: &Employee) -> Option<String> {
        let listed = if employee.uses_shared_mailbox { SHARED_MAILBOX.to_owned() } else { employee.mail() };
        match self {
            FileWithIds | FileWithMails => Some(listed),
            Billing | BillingWithoutIds => Some(employee.typed_mail.clone().unwrap_or(listed)),
            Pbx if company.habits.shares_mailbox => Some(SHARED_MAILBOX.to_owned()),
            _ => None,
        }
    }
}

pub fn address_of(user: impl std::fmt::Display) -> String {
    format!("{user}@lab.test")
}
