//! The content of [`DocumentKind::Parcel`]: the documents that go along with a renumbered person.

use bytes::Bytes;
use document_kinds::DocumentKind;
use prost::Message as _;
use proto::v1;

use super::StoredDocuments;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Parcel {
    /// With their names. The messages are last, oldest first.
    pub documents: Vec<(String, Bytes)>,
}

impl Parcel {
    /// Messages beyond this size are left out, because a changed parcel must fit into the uploads of a group.
    const MAX_BYTES: usize = 7 << 20;

    pub(crate) fn pack(stored: &StoredDocuments) -> Parcel {
        let own = stored
            .iter()
            .filter(|(name, _)| DocumentKind::of_stored(name).is_some_and(DocumentKind::is_public));
        let mut documents: Vec<_> =
            own.map(|(name, stored)| (name.to_owned(), stored.document.clone())).collect();
        let mut bytes: usize = documents.iter().map(|(_, document)| document.len()).sum();
        let mut messages: Vec<_> = stored.messages().collect();
        messages.sort_by_key(|(_, message)| message.changed_at);
        for (name, message) in messages {
            bytes += message.document.len();
            if bytes <= Parcel::MAX_BYTES {
                documents.push((name.to_owned(), message.document.clone()));
            }
        }
        Parcel { documents }
    }

    pub fn decode(encoded: Bytes) -> Option<Parcel> {
        let records = v1::PresentityRecord::decode(encoded).ok()?.documents;
        Some(Parcel { documents: records.into_iter().map(|record| (record.name, record.document)).collect() })
    }

    /// Returns no bytes for a parcel without documents.
    pub fn encode(self) -> Bytes {
        let record = |(name, document)| v1::DocumentRecord { name, document, position: 0 };
        let documents = self.documents.into_iter().map(record).collect();
        v1::PresentityRecord { documents, ..v1::PresentityRecord::default() }.encode_to_vec().into()
    }
}
