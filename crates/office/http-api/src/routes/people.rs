//! People.

use proto::{Operation, op};
use serde_json::json;

use crate::description::RoutePace;
use crate::json::{
    Erased, Imported, MergeWith, Merged, NamedAddress, NewExtension, People, Person, PersonExport,
    PersonPairs, SetPerson, UnpairedPeople,
};
use crate::names::{CSV, NDJSON};
use crate::query::{ImportQuery, PeopleSearch};

routes! {
    /// The directory: ?search=&department=&status=
    ///
    /// Operators and administrators get all people of their domains. Users, reception and screens get the people whom they
    /// may find.
    PEOPLE: Get "/v1/people", query PeopleSearch, reply People {
        performs(op::FindPeople::INFO);
        returns_as(200, &[CSV], "A page of people, or a table of any length.");
    }

    /// Add a person
    ///
    /// 409: a person has the address.
    ADD_PERSON: Post "/v1/people", body SetPerson, reply Person {
        performs(op::SetPerson::INFO);
        example(json!({ "address": "anna@vedette.test", "name": "Anna Berg", "addresses": ["201"] }));
        returns(200, "The person as stored.");
        tagged();
    }

    /// Import people from a file: ?preview=true
    ///
    /// CSV, xlsx or the export of a PBX, of up to 32 MiB. Rows add or change people; only `replace` erases one. If a row is
    /// refused, nothing is changed. With `Accept: application/x-ndjson` the answer has the status 200, lines with `stored`
    /// and `total`, and as its last line the result or a Refusal. The import continues if the client disconnects.
    IMPORT_PEOPLE: Post "/v1/people/import", query ImportQuery, reply Imported {
        performs(op::Import::INFO);
        takes_file();
        returns_as(200, &[NDJSON], "What happened to each row, or would happen.");
        returns(422, "Rows are refused, and nothing is changed.");
    }

    /// A person
    ///
    /// For administrators, and for that person.
    PERSON: Get "/v1/people/{address}", reply Person {
        performs(op::GetPerson::INFO);
        returns(200, "The person with the registered phones.");
        tagged();
    }

    /// Change a person
    CHANGE_PERSON: Patch "/v1/people/{address}", body SetPerson, reply Person {
        performs(op::SetPerson::INFO);
        example(json!({ "department": "Sales", "role": "reception" }));
        returns(200, "The person as stored.");
        conditional();
        tagged();
    }

    /// Change the extension of a person, or swap it
    ///
    /// Role, log-in, tokens, stored documents and the places in rules and lists go along. Sessions end, and the statuses, the
    /// history and the SIP passwords of both addresses are removed. 409: the extension is not free. A repeated swap swaps back,
    /// so send `If-Match`.
    RENUMBER_PERSON: Post "/v1/people/{address}/extension", body NewExtension, reply Person {
        performs(op::RenumberPerson::INFO);
        example(json!({ "to": "205" }));
        returns(200, "The person at the new address.");
        conditional();
        tagged();
    }

    /// Merge two entries of one person
    ///
    /// The result has the higher role, the log-in and the ids of both entries. It keeps this address, unless only the other entry has a
    /// number. A merge cannot be undone, so ask for a preview first.
    MERGE_PEOPLE: Post "/v1/people/{address}/merge", body MergeWith, reply Merged {
        performs(op::MergePeople::INFO);
        example(json!({ "with": "bob@vedette.test", "preview": true }));
        returns(200, "The one entry, and what is kept.");
        conditional();
    }

    /// The people who may be listed twice
    ///
    /// The people without a number beside the numbers without a person, with suggested pairs, and the people who share a mail address.
    /// For administrators.
    PAIRS: Get "/v1/pairs", reply UnpairedPeople {
        performs(op::FindPeople::INFO);
        returns(200, "The lists. A suggestion changes nothing.");
    }

    /// Merge several pairs of entries
    ///
    /// Merges all pairs as `POST /v1/people/{address}/merge` does, or none. It cannot be undone.
    MERGE_PAIRS: Post "/v1/pairs", body PersonPairs, reply PersonPairs {
        performs(op::MergePeople::INFO);
        example(json!({ "pairs": [{ "person": "anna@vedette.test", "entry": "201" }] }));
        returns(200, "The pairs that are merged.");
    }

    /// Erase everything of a person
    ///
    /// The record, state, rules, forwards, messages, calendar, history, sessions, tokens and places in lists. It cannot be
    /// undone. An alias is refused with 409, so that a repeated request cannot erase the next user of a number.
    ERASE_PERSON: Delete "/v1/people/{address}", reply Erased {
        performs(op::ErasePerson::INFO);
        returns(200, "The person is erased.");
        returns(202, "The erasure goes on. It has ended when a GET no longer has the state `erasing`.");
        conditional();
    }

    /// Everything that is stored about a person
    ///
    /// For administrators, and for that person. It has no hashes and no secrets.
    EXPORT_PERSON: Get "/v1/people/{address}/export", reply PersonExport {
        performs(op::GetPerson::INFO);
        pace(RoutePace::Stream);
        returns(200, "A stream of any length. After an error the connection is closed before its end.");
    }

    /// The address that a name or a number means
    ///
    /// A refusal suggests similar names to administrators.
    NAME: Get "/v1/names/{name}", reply NamedAddress {
        performs(op::FindName::INFO);
        segment("name", "A user, a number, or the name of a person.");
        returns(200, "The main address.");
    }
}
