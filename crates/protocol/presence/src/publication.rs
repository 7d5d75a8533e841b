//! Publications: the soft state of publishers at the event state compositor (RFC 3903).
//!
//! Every accepted PUBLISH gives its publication a new entity-tag, which the publisher sends in SIP-If-Match of its next
//! request. An outdated entity-tag is refused, so a publisher cannot overwrite newer state (RFC 3903 section 6).
//!
//! No clock and no random numbers, so replicas that apply the same requests in the same order have the same
//! publications.

use bytes::Bytes;

use crate::entity_tag::EntityTag;
use crate::position::Position;
use crate::repeat::RequestId;
use crate::time::{Lifetime, Timestamp};

/// The publications of one presentity, of all its event packages.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Publications {
    /// By entity-tag. There are few, mostly one.
    by_tag: Vec<(EntityTag, Publication)>,
}

/// The document of one publisher, valid until `expires_at`.
#[derive(Clone, Debug, PartialEq)]
pub struct Publication {
    pub event: String,
    /// The source address of the publisher's last request; empty if unknown.
    pub source: String,
    pub document: Bytes,
    pub lifetime: Lifetime,
    pub expires_at: Timestamp,
    /// The position of the PUBLISH with the document: of two that disagree, the newer one is used.
    pub documented_at: Position,
    /// The requests that created it and that changed it last, to detect copies of either.
    pub made_by: RequestId,
    pub changed_by: RequestId,
    /// The client of the last request; `None` if it was recorded below level 2.
    pub client: Option<PublishingClient>,
}

/// The client of a PUBLISH (RFC 3261 sections 8.1.1.3 to 8.1.1.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublishingClient {
    /// A hash of Call-ID and From-tag.
    pub call: u64,
    pub cseq: u32,
}

/// One PUBLISH. `tag` is the value of SIP-If-Match (RFC 3903 section 4.1).
#[derive(Clone, Debug)]
pub struct Publish {
    pub event: String,
    pub source: String,
    pub request: Request,
    pub lifetime: Lifetime,
    /// How long the publication outlasts its lifetime, for a publisher that refreshes late and cannot recover from a 412.
    pub grace: Lifetime,
    /// The entity-tag also matches a publication that has run out, but is not removed yet.
    pub may_be_late: bool,
    pub id: RequestId,
    pub client: Option<PublishingClient>,
}

/// The four kinds of PUBLISH.
#[derive(Clone, Debug)]
pub enum Request {
    Initial { document: Bytes },
    Refresh { tag: EntityTag },
    Modify { tag: EntityTag, document: Bytes },
    Remove { tag: EntityTag },
}

/// The effect of an accepted PUBLISH, and the earlier requests that are no longer in any record. A late copy of one of them
/// must not restore removed state.
#[derive(Clone, Debug, PartialEq)]
pub struct Accepted {
    pub change: PublicationChange,
    pub forgotten: Vec<RequestId>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum PublicationChange {
    /// The composed state may have changed.
    Document,
    /// Watchers see no change: only the entity-tag and the lifetime may have changed.
    Refreshed,
}

/// No live publication has this entity-tag. Answered with 412.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("no live publication has entity-tag {0}")]
pub struct TagUnmatched(pub EntityTag);

impl Publications {
    /// Applies one PUBLISH at log position `at`. On error nothing is changed.
    pub fn apply(
        &mut self,
        publish: Publish,
        fresh: EntityTag,
        at: Position,
        now: Timestamp,
    ) -> Result<Accepted, TagUnmatched> {
        let mut forgotten = Vec::new();
        let Publish { event, source, request, lifetime, grace, may_be_late, id, client } = publish;
        let live_at = if may_be_late { Timestamp(0) } else { now };
        let (document, documented_at, made_by, change) = match request {
            // A publication with a lifetime of 0 is accepted and never stored (RFC 3903 section 6 step 6).
            Request::Initial { .. } if lifetime == Lifetime::ZERO => {
                return Ok(Accepted { change: PublicationChange::Refreshed, forgotten: vec![id] });
            }
            Request::Initial { document } => {
                forgotten = self.drop_abandoned(client, &event);
                (document, at, id, PublicationChange::Document)
            }
            Request::Refresh { tag } => {
                let old = self.take(&tag, &event, live_at)?;
                (old.document, old.documented_at, old.made_by.superseded(), PublicationChange::Refreshed)
            }
            Request::Modify { tag, document } => {
                let old = self.take(&tag, &event, live_at)?;
                forgotten = self.drop_duplicates(&old);
                (document, at, old.made_by.superseded(), PublicationChange::Document)
            }
            Request::Remove { tag } => {
                let old = self.take(&tag, &event, live_at)?;
                forgotten = self.drop_duplicates(&old);
                forgotten.extend([old.made_by.superseded(), old.changed_by.superseded(), id]);
                return Ok(Accepted { change: PublicationChange::Document, forgotten });
            }
        };
        let expires_at = now + lifetime + grace;
        let publication = Publication {
            event,
            source,
            document,
            lifetime,
            expires_at,
            documented_at,
            made_by,
            changed_by: id,
            client,
        };
        self.insert(fresh, publication);
        Ok(Accepted { change, forgotten })
    }

    /// Removes and returns the publications that have expired.
    pub fn expire(&mut self, now: Timestamp) -> Vec<(EntityTag, Publication)> {
        self.by_tag.extract_if(.., |(_, publication)| publication.expires_at <= now).collect()
    }

    /// Removes and returns the publications from one address.
    pub fn remove_of(&mut self, source: &str) -> Vec<Publication> {
        let removed = self.by_tag.extract_if(.., |(_, publication)| publication.source == source);
        removed.map(|(_, publication)| publication).collect()
    }

    /// Returns the publication that this request has already created or changed.
    pub fn find_repeat(&self, request: &RequestId) -> Option<(&EntityTag, &Publication)> {
        let is_of = |publication: &Publication| {
            [&publication.changed_by, &publication.made_by].iter().any(|id| id.is_repeated_by(request))
        };
        self.iter().find(|(_, publication)| is_of(publication))
    }

    /// Returns whether `client` has sent a later request that changed a publication. Then this one is a delayed copy, and its
    /// document is outdated.
    pub fn is_overtaken(&self, client: PublishingClient, event: &str, now: Timestamp) -> bool {
        let mut last = self.iter().filter_map(|(_, publication)| Some((publication, publication.client?)));
        last.any(|(publication, last)| {
            publication.event == event
                && last.call == client.call
                && last.cseq > client.cseq
                && now < publication.changed_by.repeats_until(now)
        })
    }

    /// Removes the publication that was refreshed longest ago, to make room for another one.
    pub fn drop_stalest(&mut self) -> Vec<RequestId> {
        let ages = self
            .by_tag
            .iter()
            .map(|(_, publication)| (publication.changed_by.applied_at(), publication.documented_at));
        let stalest = ages.enumerate().min_by_key(|(_, age)| *age).map(|(at, _)| at);
        let dropped = stalest.map(|at| self.by_tag.remove(at).1);
        dropped.map_or_else(Vec::new, |old| vec![old.made_by.superseded(), old.changed_by.superseded()])
    }

    pub fn get(&self, tag: &EntityTag) -> Option<&Publication> {
        self.find(tag).ok().map(|at| &self.by_tag[at].1)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&EntityTag, &Publication)> {
        self.by_tag.iter().map(|(tag, publication)| (tag, publication))
    }

    pub fn len(&self) -> usize {
        self.by_tag.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_tag.is_empty()
    }

    /// Removes the earlier publications of a client that sends an initial PUBLISH: it has lost the entity-tag, because it
    /// restarted or did not receive the response. Returns the requests that created and changed them.
    fn drop_abandoned(&mut self, client: Option<PublishingClient>, event: &str) -> Vec<RequestId> {
        let Some(client) = client else { return Vec::new() };
        let mut dropped = Vec::new();
        self.by_tag.retain(|(_, publication)| {
            let is_orphan =
                publication.event == event && publication.client.is_some_and(|last| last.call == client.call);
            if is_orphan {
                dropped.extend([publication.made_by.superseded(), publication.changed_by.superseded()]);
            }
            !is_orphan
        });
        dropped
    }

    /// Removes publications with the same document from the same source whose entity-tag the publisher has lost. Some phones
    /// send two initial PUBLISHes at their start, before the first response, and then use the second entity-tag only; the
    /// first publication would keep its outdated document. One that was refreshed or changed since is not removed. (Two phones
    /// of one user behind one proxy have the same address. If they published the same document, a change by one removes that of
    /// the other, which gets a 412 for its refresh.) Returns the requests that created them.
    fn drop_duplicates(&mut self, new: &Publication) -> Vec<RequestId> {
        let mut dropped = Vec::new();
        self.by_tag.retain(|(_, old)| {
            let forgotten = old.made_by.key == old.changed_by.key && !old.source.is_empty();
            let twin = old.event == new.event && old.source == new.source && old.document == new.document;
            if forgotten && twin {
                dropped.push(old.made_by);
            }
            !(forgotten && twin)
        });
        dropped
    }

    fn take(&mut self, tag: &EntityTag, event: &str, now: Timestamp) -> Result<Publication, TagUnmatched> {
        // An expired publication is refused here but removed only by `expire`, whose caller notifies the watchers.
        let live = |publication: &Publication| now < publication.expires_at && publication.event == event;
        let found = self.find(tag).ok().filter(|at| live(&self.by_tag[*at].1));
        found.map(|at| self.by_tag.remove(at).1).ok_or_else(|| TagUnmatched(tag.clone()))
    }

    fn insert(&mut self, tag: EntityTag, publication: Publication) {
        match self.find(&tag) {
            Ok(at) => self.by_tag[at].1 = publication,
            Err(at) => {
                // Exact capacity, because there are many presentities with few publications.
                self.by_tag.reserve_exact(1);
                self.by_tag.insert(at, (tag, publication));
            }
        }
    }

    /// Returns the index of a publication, or that at which it would be inserted.
    fn find(&self, tag: &EntityTag) -> Result<usize, usize> {
        self.by_tag.binary_search_by(|(known, _)| known.cmp(tag))
    }
}

/// Restores the publications of a snapshot.
impl FromIterator<(EntityTag, Publication)> for Publications {
    fn from_iter<I: IntoIterator<Item = (EntityTag, Publication)>>(records: I) -> Publications {
        let mut publications = Publications::default();
        records.into_iter().for_each(|(tag, publication)| publications.insert(tag, publication));
        publications
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repeat::IdempotencyKey;

    fn publish(request: Request, repeat: u8) -> Publish {
        let (event, source) = ("presence".into(), "192.0.2.7:5060".into());
        Publish {
            event,
            source,
            request,
            lifetime: Lifetime(60),
            grace: Lifetime::ZERO,
            may_be_late: false,
            id: id(repeat),
            client: None,
        }
    }

    fn id(key: u8) -> RequestId {
        RequestId::of_key(IdempotencyKey([key; 16]))
    }

    fn published() -> Publications {
        let mut publications = Publications::default();
        let initial = publish(Request::Initial { document: "open".into() }, 1);
        publications.apply(initial, "first".into(), Position(1), Timestamp(0)).unwrap();
        publications
    }

    #[test]
    fn a_refresh_renames_the_publication_and_keeps_its_document() {
        let mut publications = published();

        let refresh = publish(Request::Refresh { tag: "first".into() }, 2);
        let change = publications.apply(refresh, "second".into(), Position(2), Timestamp(30_000)).unwrap();

        let publication = publications.get(&"second".into()).unwrap();
        assert_eq!(change.change, PublicationChange::Refreshed);
        assert_eq!(
            (publication.document.as_ref(), publication.expires_at),
            (b"open".as_ref(), Timestamp(90_000))
        );
        assert_eq!(publications.len(), 1);
    }

    #[test]
    fn a_publisher_quoting_an_older_tag_is_refused_and_changes_nothing() {
        let mut publications = published();
        let modify = publish(Request::Modify { tag: "first".into(), document: "closed".into() }, 2);
        publications.apply(modify, "second".into(), Position(2), Timestamp(0)).unwrap();
        let before = publications.clone();

        let late = publish(Request::Remove { tag: "first".into() }, 3);
        let refused = publications.apply(late, "third".into(), Position(3), Timestamp(0));

        assert_eq!(refused, Err(TagUnmatched("first".into())));
        assert_eq!(publications, before);
    }

    #[test]
    fn a_phone_that_published_twice_in_the_same_words_changes_both_at_once() {
        let mut publications = published();
        let again = publish(Request::Initial { document: "open".into() }, 2);
        publications.apply(again, "second".into(), Position(2), Timestamp(0)).unwrap();
        assert_eq!(publications.len(), 2);

        let closed = publish(Request::Modify { tag: "second".into(), document: "closed".into() }, 3);
        publications.apply(closed, "third".into(), Position(3), Timestamp(0)).unwrap();

        let left: Vec<_> = publications.iter().map(|(tag, _)| tag.as_str()).collect();
        assert_eq!(left, ["third"]);
    }

    #[test]
    fn a_publication_of_another_phone_or_a_refreshed_one_is_not_a_duplicate() {
        let mut publications = published();
        let mut elsewhere = publish(Request::Initial { document: "open".into() }, 2);
        elsewhere.source = "192.0.2.8:5060".into();
        publications.apply(elsewhere, "elsewhere".into(), Position(2), Timestamp(0)).unwrap();
        let refresh = publish(Request::Refresh { tag: "first".into() }, 3);
        publications.apply(refresh, "refreshed".into(), Position(3), Timestamp(0)).unwrap();
        let again = publish(Request::Initial { document: "open".into() }, 4);
        publications.apply(again, "again".into(), Position(4), Timestamp(0)).unwrap();

        publications
            .apply(publish(Request::Remove { tag: "again".into() }, 5), "x".into(), Position(5), Timestamp(0))
            .unwrap();

        assert_eq!(publications.len(), 2);
    }

    #[test]
    fn a_tag_of_another_event_package_is_unmatched() {
        let mut publications = published();

        let mut other = publish(Request::Refresh { tag: "first".into() }, 2);
        other.event = "dialog".into();

        assert!(publications.apply(other, "second".into(), Position(2), Timestamp(0)).is_err());
    }

    #[test]
    fn an_expired_publication_is_refused_but_left_for_the_sweep() {
        let mut publications = published();

        let late = publish(Request::Refresh { tag: "first".into() }, 2);
        let refused = publications.apply(late, "second".into(), Position(2), Timestamp(60_000));

        assert_eq!(refused, Err(TagUnmatched("first".into())));
        assert_eq!(publications.expire(Timestamp(60_000)).len(), 1);
        assert!(publications.is_empty());
    }

    #[test]
    fn a_publisher_with_a_grace_may_refresh_what_is_still_shown() {
        let mut publications = published();

        let late = Publish {
            grace: Lifetime(10),
            may_be_late: true,
            ..publish(Request::Refresh { tag: "first".into() }, 2)
        };
        publications.apply(late, "second".into(), Position(2), Timestamp(90_000)).unwrap();

        let publication = publications.get(&"second".into()).unwrap();
        assert_eq!((publication.lifetime, publication.expires_at), (Lifetime(60), Timestamp(160_000)));
    }

    #[test]
    fn a_repeat_is_found_by_the_request_that_made_or_changed_the_publication() {
        let mut publications = published();
        let refresh = publish(Request::Refresh { tag: "first".into() }, 2);
        publications.apply(refresh, "second".into(), Position(2), Timestamp(0)).unwrap();

        let found = |n| publications.find_repeat(&id(n)).map(|(tag, _)| tag.as_str());

        assert_eq!((found(1), found(2), found(3)), (Some("second"), Some("second"), None));
    }

    /// Returns a request of the client whose Call-ID and From-tag hash to 7.
    fn sent(cseq: u32, request: Request, now: Timestamp) -> Publish {
        let id = RequestId::new(IdempotencyKey([cseq as u8; 16]), u64::from(cseq) << 1).applied(now);
        Publish { id, client: Some(PublishingClient { call: 7, cseq }), ..publish(request, 0) }
    }

    #[test]
    fn an_initial_publish_removes_the_earlier_publication_of_its_client() {
        let mut publications = published();
        let first = sent(1, Request::Initial { document: "open".into() }, Timestamp(0));
        publications.apply(first, "orphan".into(), Position(2), Timestamp(0)).unwrap();

        let again = sent(2, Request::Initial { document: "closed".into() }, Timestamp(1));
        let accepted = publications.apply(again, "again".into(), Position(3), Timestamp(1)).unwrap();

        let tags: Vec<_> = publications.iter().map(|(tag, _)| tag.as_str()).collect();
        assert_eq!(tags, ["again", "first"], "another client's stays");
        assert_eq!(accepted.forgotten[0].key, IdempotencyKey([1; 16]));
    }

    #[test]
    fn a_delayed_copy_of_an_earlier_request_is_detected_for_64_seconds() {
        let mut publications = Publications::default();
        let newer = sent(3, Request::Initial { document: "closed".into() }, Timestamp(0));
        publications.apply(newer, "newer".into(), Position(1), Timestamp(0)).unwrap();
        let overtaken = |cseq, call, now| {
            publications.is_overtaken(PublishingClient { call, cseq }, "presence", Timestamp(now))
        };

        assert!(overtaken(2, 7, 63_999));
        assert!(!overtaken(2, 7, 64_000) && !overtaken(3, 7, 0) && !overtaken(2, 8, 0));
    }

    #[test]
    fn the_publication_refreshed_longest_ago_makes_room() {
        let mut publications = Publications::default();
        for (cseq, tag, at) in [(1, "one", 1_000), (2, "two", 2_000)] {
            let mut initial = sent(cseq, Request::Initial { document: "open".into() }, Timestamp(at));
            initial.client = None;
            publications.apply(initial, tag.into(), Position(at), Timestamp(at)).unwrap();
        }
        let refresh = sent(3, Request::Refresh { tag: "one".into() }, Timestamp(3_000));
        publications.apply(refresh, "three".into(), Position(3), Timestamp(3_000)).unwrap();

        publications.drop_stalest();

        assert!(publications.get(&"three".into()).is_some() && publications.len() == 1);
    }
}
