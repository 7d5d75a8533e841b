//! Tokens, invitations, sessions and the audit log.

use proto::{Operation, op};
use serde_json::json;

use crate::description::RoutePace;
use crate::json::{
    Audit, MadeInvitations, NewInvitations, NewToken, PersonInvited, PersonSessions, StoredToken,
    StoredTokens,
};
use crate::names::CSV;
use crate::query::AuditQuery;

routes! {
    /// The stored tokens
    TOKENS: Get "/v1/tokens", reply StoredTokens {
        performs(op::FindPasses::INFO);
        returns(200, "Without their secrets.");
    }

    /// Make a token
    ///
    /// Its scope must be within that of the maker. After a 504 the token may exist without a known secret: revoke it by its
    /// name.
    ADD_TOKEN: Post "/v1/tokens", body NewToken, reply StoredToken {
        performs(op::AddPass::INFO);
        example(json!({ "name": "lobby", "role": "screen", "expires": "90d" }));
        returns(200, "The token with its secret, which no other answer has.");
    }

    /// Revoke a token
    ///
    /// The next request is refused, and open streams end within 5 s.
    REVOKE_TOKEN: Delete "/v1/tokens/{id}", reply StoredToken {
        performs(op::RemovePass::INFO);
        segment("id", "The id or the name of the token.");
        returns(200, "The revoked token.");
    }

    /// Invite a person to the pages
    ///
    /// The link works once, within 7 days. Vedette sends no mail.
    INVITE: Post "/v1/people/{address}/invitation", reply PersonInvited {
        performs(op::AddPass::INFO);
        returns(200, "The link, which no other answer has.");
    }

    /// Invite all people who have no log-in
    ///
    /// At most 2,000 at a time; the next request continues with the others. `Accept: text/csv` gives a file for a mail merge.
    /// If the answer is lost, repeat the request with `again`.
    INVITE_ALL: Post "/v1/invitations", body NewInvitations, reply MadeInvitations {
        performs(op::AddInvitations::INFO);
        example(json!({ "department": "Sales" }));
        returns_as(200, &[CSV], "The links, which no other answer has.");
    }

    /// The browsers in which a person is logged in
    ///
    /// For administrators, and for that person.
    SESSIONS: Get "/v1/people/{address}/sessions", reply PersonSessions {
        performs(op::FindPasses::INFO);
        returns(200, "The sessions.");
    }

    /// End all sessions of a person
    END_SESSIONS: Delete "/v1/people/{address}/sessions", reply PersonSessions {
        performs(op::RemovePass::INFO);
        returns(200, "The ended sessions.");
    }

    /// End a session
    END_SESSION: Delete "/v1/people/{address}/sessions/{id}", reply PersonSessions {
        performs(op::RemovePass::INFO);
        segment("id", "The id of the session.");
        returns(200, "The ended session.");
    }

    /// Who changed what of whom
    ///
    /// Administrators get the entries about their domains.
    AUDIT: Get "/v1/audit", query AuditQuery, reply Audit {
        performs(op::Audit::INFO);
        pace(RoutePace::Stream);
        returns_as(200, &[CSV], "Newest first. After an error the connection is closed before its end.");
    }
}
