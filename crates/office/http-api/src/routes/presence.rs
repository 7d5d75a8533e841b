//! Statuses: reading, setting and following them, and their history.

use proto::{Operation, op};
use serde_json::json;

use crate::description::RoutePace;
use crate::json::{
    Dialled, FeatureCode, History, PresentityState, SeenStates, SetSource, SourceChanged, Sources,
    UserPhones, WantedPeople, Watchers,
};
use crate::names::{CSV, NDJSON, TEXT};
use crate::query::{CallStateQuery, EventsQuery, ExportQuery, HistoryQuery, PresenceQuery, SourcesQuery};
use crate::route::NotJson;

const SOURCE_NAME: &str = "Names the source within the presentity, in 1 to 128 bytes: `portal`, `calendar`. The status of `portal` \
    (also `portal:NAME`), `ctl` and `feature-code` is one that a person chose: it outweighs those of phones \
    and other sources, except calls and do not disturb.";
const RECORDED: &str = "The change is recorded.";

routes! {
    /// What the watchers of a presentity see
    PRESENCE: Get "/v1/presence/{uri}", query PresenceQuery, reply PresentityState {
        performs(op::Get::INFO);
        returns_as(200, &["application/pidf+xml"], "The composed state; as `application/pidf+xml` the document alone.");
    }

    /// Who watches a presentity
    WATCHERS: Get "/v1/watchers/{uri}", reply Watchers {
        performs(op::Watchers::INFO);
        returns(200, "The subscriptions.");
    }

    /// The phones of a user, with their flows and subscriptions
    PHONES: Get "/v1/phones/{uri}", reply UserPhones {
        performs(op::Subscriptions::INFO);
        returns(200, "The phones that have subscriptions.");
    }

    /// The live sources of a presentity
    ///
    /// What programs set and phones publish at present; what watchers see is composed of it.
    SOURCES: Get "/v1/presence/{uri}/sources", query SourcesQuery, reply Sources {
        performs(op::Sources::INFO);
        returns(200, "Programs by their names, then phones.");
    }

    /// Set one source
    ///
    /// Replaces the earlier state of the same source. Answered once it is on the disks of a majority.
    SET_SOURCE: Put "/v1/presence/{uri}/sources/{id}", body SetSource, reply SourceChanged {
        performs(op::Publish::INFO);
        segment("id", SOURCE_NAME);
        example(json!({ "status": "away", "note": "Lunch", "expires": 3600 }));
        returns(200, RECORDED);
    }

    /// Remove one source
    ///
    /// Removing what is not there is no error.
    REMOVE_SOURCE: Delete "/v1/presence/{uri}/sources/{id}", reply SourceChanged {
        performs(op::Remove::INFO);
        segment("id", SOURCE_NAME);
        returns(200, RECORDED);
    }

    /// Changes, live: ?presentity={uri}
    ///
    /// Server-sent events. Each has as its data the present PresentityState of one presentity; states in between may be
    /// skipped, the last never. A stream ends when the server or the right to read does; `retry:` says when to come back.
    /// With the id of the last event seen, only newer states are sent. An id of another stream is ignored.
    EVENTS: Get "/v1/events", query EventsQuery, raw NotJson {
        performs(op::Watch::INFO);
        header("Last-Event-ID", "As `after`, and instead of it; browsers send it by themselves.");
        pace(RoutePace::Stream);
        returns_as(200, &["text/event-stream"], "Events, each with `id` and `data`.");
    }

    /// The statuses of many people: ?of={name}
    ///
    /// Up to 2,000 people, each as the token may see that person.
    STATES: Get "/v1/states", query WantedPeople, reply SeenStates {
        performs(op::GetStates::INFO);
        returns(200, "In the order of the request and of its lists.");
    }

    /// The statuses of more people than fit into a URL
    ///
    /// Changes nothing.
    STATES_OF_MANY: Post "/v1/states", body WantedPeople, reply SeenStates {
        performs(op::GetStates::INFO);
        example(json!({ "of": ["alice@vedette.test", "201..220", "Sales"] }));
        returns(200, "In the order of the request and of its lists.");
    }

    /// The statuses of many people, live: ?of={name}
    ///
    /// Server-sent events, each with SeenStates as its data: first all people, then those who change, at most four times a
    /// second. The last event has the type `end`, and the reason as its data.
    STATE_EVENTS: Get "/v1/states/events", query WantedPeople, raw NotJson {
        performs(op::WatchStates::INFO);
        pace(RoutePace::Stream);
        returns_as(200, &["text/event-stream"], "Events without ids, because each stream begins with all people.");
    }

    /// The statuses of more people than fit into a URL, live
    STATE_EVENTS_OF_MANY: Post "/v1/states/events", body WantedPeople, raw NotJson {
        performs(op::WatchStates::INFO);
        example(json!({ "of": ["alice@vedette.test", "201..220", "Sales"] }));
        pace(RoutePace::Stream);
        returns_as(200, &["text/event-stream"], "As for GET.");
    }

    /// The past changes of a presentity, with source and time
    HISTORY: Get "/v1/history/{uri}", query HistoryQuery, reply History {
        performs(op::History::INFO);
        returns_as(200, &[NDJSON, CSV], "Oldest first.");
    }

    /// Delete what was recorded of a presentity
    ///
    /// At all managers; those that are down delete it later. The present state stays, and later changes are recorded.
    DELETE_HISTORY: Delete "/v1/history/{uri}" {
        performs(op::DeleteHistory::INFO);
        returns(204, "The deletion is recorded.");
    }

    /// The recorded changes of everybody
    ///
    /// Sorted by day (UTC), presentity and time. Needs a token, also where reading is open; that of a tenant opens its
    /// domains. A manager serves four exports at a time.
    EXPORT_HISTORY: Get "/v1/history", query ExportQuery, raw NotJson {
        performs(op::Export::INFO);
        pace(RoutePace::Stream);
        returns_as(200, &[CSV, NDJSON], "A stream of any length. After an error the connection is closed before its end.");
    }

    /// A feature code, from a voice menu
    DIAL: Post "/v1/feature-codes/{code}", body FeatureCode, reply Dialled {
        performs(op::Dial::INFO);
        segment("code", "What was dialled, percent-encoded: `%2A48`, or `%2A485` with the digit.");
        example(json!({ "account": "alice@vedette.test", "digit": "5" }));
        returns(200, "The status is set.");
    }

    /// A PBX reports a call: ?domain=&user=&password=&number=
    ///
    /// With a number the user is on the phone; without one, or with an empty one, the call has ended. Watchers do not see the
    /// number unless the operator permits it. Answers are one line of text.
    CALL_STATE: Get "/call_state.htm", query CallStateQuery, raw NotJson {
        public();
        returns_as(200, &[TEXT], "Recorded.");
        returns_as(400, &[TEXT], "The parameters are not understood, or the user's domain is not served.");
        returns_as(403, &[TEXT], "Wrong user or password; nothing is changed.");
        returns_as(405, &[TEXT], "Only GET is understood.");
        returns_as(429, &[TEXT], "Too many requests, or too many wrong passwords.");
        returns_as(503, &[TEXT], "No manager is available, or billing does not answer.");
        returns_as(504, &[TEXT], "Whether it was recorded is not known.");
    }
}
