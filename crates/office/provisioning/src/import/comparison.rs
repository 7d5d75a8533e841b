//! Compares the id, the name, the mail address and the number of a row with those of a person.

use catalogue::succession::{
    SCIM, UNNAMED, has_id, has_role_or_login, is_desk, is_extension, is_name, is_name_of_person,
    is_other_name, name_hash, name_words, scim_id,
};
use proto::v1::{Person, SourceKind};

use super::ownership::name_owner;
use super::rows::Row;

/// What the name of a row is to a person.
#[derive(PartialEq)]
enum Name {
    /// The row has no name, or the person has none or is a desk.
    Missing,
    Present,
    /// A former name, or the spelling of another source.
    Confirmed,
    Other,
}

impl Row {
    /// Returns whether the row's source knows the person under another id. Entra uses an `externalId` again, so the id of SCIM is that of
    /// the resource.
    pub fn has_other_id(&self, person: &Person) -> bool {
        if self.is_scim() {
            return scim_id(person).is_some_and(|id| id != self.record.resource_id);
        }
        let of_level_3 = || has_id(person, UNNAMED, &self.record.id).filter(|_| self.has_ids_of_level_3);
        has_id(person, &self.record.supplier, &self.record.id).or_else(of_level_3) == Some(false)
    }

    /// Returns whether the `externalId` of SCIM is not the stored one, or not the one with which the person has left.
    pub fn has_new_external_id(&self, person: &Person) -> bool {
        if !self.is_scim() || self.record.id.is_empty() {
            return false;
        }
        match person.provenance.as_ref().map_or(0, |provenance| provenance.leaver_id_hash) {
            0 => has_id(person, SCIM, &self.record.id) == Some(false),
            hash => hash != placement::hash(self.record.id.as_bytes()),
        }
    }

    /// Returns whether the id differs, and the name too if the person has a name.
    pub fn has_other_id_and_name(&self, person: &Person) -> bool {
        self.has_other_id(person) && (self.has_other_name(person) || !is_name_of_person(&person.name))
    }

    pub fn has_name(&self) -> bool {
        is_name(self.fields.name())
    }

    pub fn has_other_name(&self, person: &Person) -> bool {
        self.compare_name(person) == Name::Other
    }

    pub fn has_same_name(&self, person: &Person) -> bool {
        matches!(self.compare_name(person), Name::Present | Name::Confirmed)
    }

    pub fn has_present_name(&self, person: &Person) -> bool {
        self.compare_name(person) == Name::Present
    }

    fn compare_name(&self, person: &Person) -> Name {
        let name = self.fields.name();
        if !is_name(name) || !is_name(&person.name) || is_desk(person) {
            Name::Missing
        } else if !is_other_name(&person.name, name) {
            Name::Present
        } else if person.confirmed_rows.contains(&name_hash(name)) {
            Name::Confirmed
        } else {
            Name::Other
        }
    }

    /// Returns whether the row has the person's number, and one name abbreviates the other, as a PBX does.
    pub fn is_spelling_of(&self, person: &Person) -> bool {
        let [own, other] = [self.fields.name(), &person.name].map(name_words);
        self.has_number() && self.address == person.address && crate::pairs::are_spellings(&own, &other)
    }

    pub fn has_same_mail(&self, person: &Person) -> bool {
        !person.email.is_empty() && self.fields.email() == person.email
    }

    /// With the same name, another domain alone is no other mail address: companies change their domains.
    pub fn has_other_mail(&self, person: &Person) -> bool {
        let mail = self.fields.email();
        if mail.is_empty() || person.email.is_empty() || mail == person.email {
            return false;
        }
        let has_new_domain = mail.split('@').next() == person.email.split('@').next();
        let is_corrected = (has_new_domain || self.replaces_voicemail(person)) && self.has_same_name(person);
        !is_corrected && !person.confirmed_rows.contains(&placement::hash(mail.as_bytes()))
    }

    /// Returns whether a provider sends the number of a person whose mail address is only that of the PBX's voicemail, and opens no log-in.
    fn replaces_voicemail(&self, person: &Person) -> bool {
        (self.kind, name_owner(person)) == (SourceKind::Provider, SourceKind::Pbx)
            && self.address == person.address
            && !has_role_or_login(person)
    }

    pub fn has_other_number(&self, person: &Person) -> bool {
        is_extension(&self.address)
            && is_extension(&person.address)
            && catalogue::names(person).all(|name| name != self.address)
    }

    /// Returns whether a user of SCIM gives the number of another user as the work number, as colleagues do with a switchboard.
    pub fn shares_work_number(&self, holder: &Person) -> bool {
        self.has_work_number() && self.has_other_id(holder)
    }

    /// Returns whether the row is a user of SCIM who can be stored without the number.
    pub fn has_work_number(&self) -> bool {
        self.is_scim() && !self.other_address.is_empty()
    }

    /// Returns whether the row has an id, or the first mail address of the person.
    pub fn has_new_key(&self, person: &Person) -> bool {
        !self.record.id.is_empty() || self.has_first_mail(person)
    }

    pub fn has_first_mail(&self, person: &Person) -> bool {
        self.fields.email.is_some() && person.email.is_empty()
    }

    /// Returns whether nothing but the number contradicts the person.
    pub fn agrees_with(&self, person: &Person) -> bool {
        !self.has_other_name(person) && !self.has_other_id(person) && !self.has_other_mail(person)
    }

    /// Returns whether the row has the name of the person, and neither another id nor another mail address.
    pub fn agrees_by_name(&self, person: &Person) -> bool {
        self.has_same_name(person) && self.agrees_with(person)
    }

    /// Returns whether the holder of the row's number is a desk, or has the new name that an answer has confirmed for the row's person.
    pub fn may_absorb(&self, holder: &Person) -> bool {
        let is_confirmed = self.answers.is_same && self.has_same_name(holder);
        (is_desk(holder) || is_confirmed) && self.agrees_with(holder)
    }

    /// Returns whether an earlier answer has given this row to the person.
    pub fn is_confirmed_as(&self, person: &Person) -> bool {
        person.confirmed_rows.contains(&self.fingerprint())
    }

    /// Returns the value for `Person.confirmed_rows`.
    pub fn fingerprint(&self) -> u64 {
        let texts = [self.sent_address(), self.fields.name(), self.fields.email()];
        placement::hash(texts.join("\n").as_bytes())
    }

    /// Returns the value for `Person.confirmed_rows` which says that the row is not this holder of its number. The next holder may be
    /// the row's person, under another spelling.
    pub fn fingerprint_beside(&self, holder: &Person) -> u64 {
        self.fingerprint() ^ holder.id
    }
}
