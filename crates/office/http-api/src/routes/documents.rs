//! What is stored about a user or a domain: rules, lists, call rules, calendars and connectors.

use document_kinds::DocumentKind;
use proto::{Operation, op};
use serde_json::json;

use crate::json::{
    CallDecision, CallRulesDocument, Connector, Connectors, Explanation, List, Rule, Rules, ShownCalendar,
};
use crate::query::{CalendarQuery, CallQuery, ExplainQuery, ListQuery, SetListQuery};

const RULE_ID: &str = "Letters, digits, `-`, `_` and `.`; begins with a letter.";
const CONNECTOR_NAME: &str = "1 to 64 letters, digits, `-`, `_` or `.`";

routes! {
    /// Why a watcher sees what it sees: ?watcher=&presentity=
    EXPLAIN: Get "/v1/explain", query ExplainQuery, reply Explanation {
        performs(op::Explain::INFO);
        returns(200, "The decision, the document and the subscriptions.");
    }

    /// Who may see what
    ///
    /// The address may be a domain, as `@vedette.test`: its rules count for users without a rule that matches.
    RULES: Get "/v1/rules/{uri}", reply Rules {
        performs(op::GetDocument::INFO);
        returns(200, "In the order of the document.");
        tagged();
    }

    /// Set a rule
    SET_RULE: Put "/v1/rules/{uri}/{id}", body Rule, reply Rules {
        performs(op::SetDocument::INFO);
        segment("id", RULE_ID);
        example(json!({ "watchers": ["bob@vedette.test"], "handling": "allow" }));
        max_body(DocumentKind::List.max_bytes());
        returns(200, "All rules.");
        conditional();
        tagged();
    }

    /// Remove a rule
    REMOVE_RULE: Delete "/v1/rules/{uri}/{id}", reply Rules {
        performs(op::SetDocument::INFO);
        segment("id", RULE_ID);
        returns(200, "The rules that are left.");
        conditional();
        tagged();
    }

    /// A list to which phones subscribe
    LIST: Get "/v1/lists/{uri}", query ListQuery, reply List {
        performs(op::GetDocument::INFO);
        returns(200, "The list.");
        tagged();
    }

    /// Set a list
    SET_LIST: Put "/v1/lists/{uri}", query SetListQuery, body List, reply List {
        performs(op::SetDocument::INFO);
        example(json!({ "entries": ["bob@vedette.test"], "names": { "bob@vedette.test": "Bob" } }));
        max_body(DocumentKind::List.max_bytes());
        returns(200, "The list.");
        conditional();
        tagged();
    }

    /// Remove a list
    REMOVE_LIST: Delete "/v1/lists/{uri}" {
        performs(op::SetDocument::INFO);
        returns(204, "There is no list.");
        conditional();
    }

    /// What happens to a user's calls
    CALL_RULES: Get "/v1/call-rules/{uri}", reply CallRulesDocument {
        performs(op::GetDocument::INFO);
        returns(200, "The rules; `{}` if there are none.");
        tagged();
    }

    /// Set the call rules
    ///
    /// Forwards per status, do not disturb with hours, and callers that ring through. The manual has all fields:
    /// docs/calls.md.
    SET_CALL_RULES: Put "/v1/call-rules/{uri}", body CallRulesDocument, reply CallRulesDocument {
        performs(op::SetDocument::INFO);
        example(json!({ "forward": { "default": { "busy": [{ "to": "201" }] } } }));
        returns(200, "The rules in their full form.");
        conditional();
        tagged();
    }

    /// Remove the call rules
    REMOVE_CALL_RULES: Delete "/v1/call-rules/{uri}" {
        performs(op::SetDocument::INFO);
        returns(204, "There are no rules.");
        conditional();
    }

    /// What happens to a call: ?called=&caller=
    ///
    /// By the status and the call rules of the called user, for PBXs that ask before they let a phone ring.
    DECIDE_CALL: Get "/v1/call-decision", query CallQuery, reply CallDecision {
        performs(op::Decide::INFO);
        returns(200, "The decision.");
    }

    /// The calendar of a user
    CALENDAR: Get "/v1/calendars/{uri}", reply ShownCalendar {
        performs(op::GetDocument::INFO);
        returns(200, "Its URL, or the meetings of the file that was sent; `health`, what was `guessed`, and `cut_at`.");
        tagged();
    }

    /// Let meetings set the status of a user
    ///
    /// An iCalendar file of up to 64 MiB, also as gzip or ZIP, of which the next 250 meetings within a year are kept; or JSON
    /// with a URL, which is read every quarter of an hour.
    SET_CALENDAR: Put "/v1/calendars/{uri}", query CalendarQuery, body ShownCalendar, reply ShownCalendar {
        performs(op::SetDocument::INFO);
        example(json!({ "url": "https://example.com/alice.ics", "do_not_disturb": true }));
        takes_file();
        takes_text("text/calendar");
        returns(200, "The calendar as it is stored; `passed_over` has the lines of a file that were not understood.");
        conditional();
        tagged();
    }

    /// Remove the calendar
    REMOVE_CALENDAR: Delete "/v1/calendars/{uri}" {
        performs(op::SetDocument::INFO);
        returns(204, "There is no calendar.");
        conditional();
    }

    /// The connectors, which report presence to other systems
    ///
    /// An operator's token lists all, a tenant's those that report its own domains only.
    CONNECTORS: Get "/v1/connectors", reply Connectors {
        performs(op::ListConnectors::INFO);
        returns(200, "The connectors with their deliveries.");
    }

    /// A connector
    CONNECTOR: Get "/v1/connectors/{name}", reply Connector {
        performs(op::ListConnectors::INFO);
        segment("name", CONNECTOR_NAME);
        returns(200, "The connector with its deliveries.");
        tagged();
    }

    /// Set a connector
    ///
    /// Secrets and values of headers that are left out or null stay as they are, unless `url` leads to another server. 409:
    /// the name is taken, perhaps in the managers' settings file, or a domain has too many connectors.
    SET_CONNECTOR: Put "/v1/connectors/{name}", body Connector, reply Connector {
        performs(op::SetConnector::INFO);
        segment("name", CONNECTOR_NAME);
        example(json!({ "kind": "webhook", "url": "https://helpdesk.example/presence", "secret": "whsec_...", "domains": ["acme.example"] }));
        returns(200, "The connector without its secrets.");
        conditional();
        tagged();
    }

    /// Remove a connector
    REMOVE_CONNECTOR: Delete "/v1/connectors/{name}" {
        performs(op::RemoveConnector::INFO);
        segment("name", CONNECTOR_NAME);
        returns(204, "The connector does not exist any more.");
        conditional();
    }
}
