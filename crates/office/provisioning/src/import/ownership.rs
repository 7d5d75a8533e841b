//! Which source may change the name and the number of a person. Two sources that disagree would otherwise undo each other's changes, and
//! each move deletes a history.

use catalogue::succession::{ENTRA, has_left, has_number, is_extension, is_other_name, named_by, scim_id};
use catalogue::{Editor, is_blocked};
use proto::v1::SourceKind::{Accounts, File, Pbx, Provider, Unknown};
use proto::v1::{Person, SourceKind, SupplierRecord};

use super::rows::Row;
use crate::scim_users::has_attribute;

impl Row {
    /// Returns whether the row may change the name and the mail address of a person.
    pub fn owns_name(&self, person: &Person) -> bool {
        self.overrides_owners()
            || name_rank(self.kind) >= name_owner(person) && !self.has_replaced_name(person)
    }

    /// Returns whether the row may change the department of a person. Many identity providers have no departments, and then leave
    /// them to the other sources.
    pub fn owns_department(&self, person: &Person) -> bool {
        person.department.is_empty() || !person.suppliers.iter().any(has_department) || self.owns_name(person)
    }

    /// Returns whether the row has a former name, which the other source of its rank has replaced.
    fn has_replaced_name(&self, person: &Person) -> bool {
        let is_former = is_other_name(&person.name, self.fields.name()) && !self.has_other_name(person);
        matches!((self.kind, named_by(person)), (File, Accounts) | (Accounts, File)) && is_former
    }

    /// Returns whether the row may take a person away from the present number.
    pub fn owns_number(&self, editor: Editor<'_>, person: &Person) -> bool {
        match number_owner(editor, person) {
            Accounts => self.kind == Accounts,
            // A row with a SIP password is the account of the phone.
            _ if self.overrides_owners() || self.fields.sip_password.is_some() => true,
            Pbx => matches!(self.kind, Accounts | Pbx),
            Provider => self.kind != File,
            // SCIM moves a person only when the number has changed there, so that number is newer than the file.
            File => self.kind != Provider || self.is_scim(),
            Unknown => true,
        }
    }

    /// Returns whether the address of the row becomes the main address of its person.
    pub fn moves(&self, editor: Editor<'_>, person: &Person) -> bool {
        let is_seated = has_number(person) && !person.is_missing;
        self.asks_to_move(editor, person) && (!is_seated || self.owns_number(editor, person))
    }

    /// Returns whether the row has another main address for its person.
    pub fn asks_to_move(&self, editor: Editor<'_>, person: &Person) -> bool {
        let is_alias = !self.is_account() && catalogue::names(person).any(|name| name == self.address);
        if self.address.is_empty() || self.address == person.address || is_alias {
            return false;
        }
        if !self.is_extension {
            // A telephone number in a directory is often outdated, so it replaces only a number from that directory.
            let is_short =
                is_extension(&self.address) && self.address.find('@') <= Some(notation::MAX_EXTENSION_DIGITS);
            let may_replace =
                !has_number(person) || has_left(person) || number_owner(editor, person) == Provider;
            return self.kind == Provider && self.record.resource_id == 0 && is_short && may_replace;
        }
        if !self.is_of_export() {
            true
        } else if is_extension(&person.address) {
            // A column `address` may have towns, and a failed lookup of a spreadsheet gives 0.
            is_extension(&self.address) && !self.address.starts_with("0@")
        } else {
            // The move would take the user name, and leave the number of the former desk.
            !(is_extension(&self.address) && person.addresses.iter().any(|alias| is_extension(alias)))
        }
    }

    /// Returns whether the row is of a file or a PBX, which may be outdated or have wrong columns.
    pub fn is_of_export(&self) -> bool {
        !self.is_account() && !self.is_scim()
    }

    /// Returns whether the row shows a hidden person again, or ends a block. A PBX lists a leaver for longer than a directory does, so only
    /// the source of the name shows a person again.
    pub fn brings_back(&self, editor: Editor<'_>, person: &Person) -> bool {
        let unblocks = self.fields.is_blocked == Some(false) && (self.is_scim() || scim_id(person).is_none());
        if self.is_account() {
            // The account of a user whom SCIM has deleted may stay for months.
            let is_deleted = is_blocked(person) && named_by(person) == Provider && scim_id(person).is_none();
            person.is_missing && !is_deleted
        } else if person.is_missing && (editor.has_accounts || !person.is_supplied) {
            // The provider would never show an active user again whom a file has hidden.
            let undoes_hiding = self.kind == File && scim_id(person).is_some() && !is_blocked(person);
            let may_show = self.owns_name(person) || undoes_hiding;
            // SCIM also sends changes of leavers, so of a known user only the activation or an administrator's answer counts.
            self.answers.is_same || may_show && (self.record.resource_id == 0 || unblocks)
        } else {
            (unblocks || self.restores_user(person)) && is_blocked(person)
        }
    }

    /// Returns whether SCIM creates a user again, which ends the block of the deletion.
    pub fn restores_user(&self, person: &Person) -> bool {
        let is_new_user = self.is_scim() && self.record.resource_id == 0 && !self.fields.is_blocked();
        is_new_user && (person.is_missing || named_by(person) == Provider)
    }

    /// The answer "the same person" without a question lets a source take over from a source that is not used any more.
    fn overrides_owners(&self) -> bool {
        self.answers.is_same && self.question.is_none()
    }
}

pub(super) fn number_owner(editor: Editor<'_>, person: &Person) -> SourceKind {
    let has_account = !editor.has_accounts && !person.is_missing;
    match person.provenance.as_ref().map_or(Unknown, |provenance| provenance.numbered_by()) {
        _ if has_account && person.is_supplied => Accounts,
        Accounts if !has_account => Unknown,
        stored => stored,
    }
}

pub(super) fn name_owner(person: &Person) -> SourceKind {
    name_rank(named_by(person)).max(if person.is_supplied { File } else { Pbx })
}

pub(super) fn name_rank(kind: SourceKind) -> SourceKind {
    if kind == Accounts { File } else { kind }
}

/// Returns whether a record is of an identity provider that has departments.
fn has_department(record: &SupplierRecord) -> bool {
    record.supplier == ENTRA || has_attribute(record, r#""department":"#)
}
