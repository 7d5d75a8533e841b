//! PBXs, and the calls that users start there.

use proto::{Operation, op};
use serde_json::json;

use crate::json::{Pbx, PbxCheck, Pbxs, PickUp, StartCall};

const RINGS: &str = "The PBX lets the user's phone ring.";

routes! {
    /// The PBXs, and whether they are reached
    ///
    /// An operator's token lists all, a tenant's those of its domains that came through the API.
    PBXS: Get "/v1/pbxs", reply Pbxs {
        performs(op::ListPbxs::INFO);
        returns(200, "By domain.");
    }

    /// The PBX of a domain
    PBX: Get "/v1/pbxs/{domain}", reply Pbx {
        performs(op::ListPbxs::INFO);
        returns(200, "The PBX without its passwords.");
        tagged();
    }

    /// Set the PBX of a domain
    ///
    /// Passwords that are left out stay, unless their server changes or a tenant replaces the operator's entry. A tenant's
    /// PBX must have a public address, or one in the tenant's `pbx_networks`. 409: the managers' settings file has a PBX for
    /// the domain.
    SET_PBX: Put "/v1/pbxs/{domain}", body Pbx, reply Pbx {
        performs(op::SetPbx::INFO);
        example(json!({ "server": "pbx.example.com", "user": "199", "password": "..." }));
        returns(200, "The PBX without its passwords; its state is not known yet.");
        conditional();
        tagged();
    }

    /// Remove the PBX of a domain
    REMOVE_PBX: Delete "/v1/pbxs/{domain}" {
        performs(op::RemovePbx::INFO);
        returns(204, "The domain has no PBX.");
        conditional();
    }

    /// Check a PBX
    ///
    /// Tries each part of the settings in the body, as a PUT would store them, or with `{}` of the present entry. Stores
    /// nothing. After two refused log-ins in ten minutes, no further log-in is tried at that server.
    CHECK_PBX: Post "/v1/pbxs/{domain}/check", body Pbx, reply PbxCheck {
        performs(op::CheckPbx::INFO);
        example(json!({ "server": "pbx.example.com", "upstream": true }));
        returns(200, "What works, fails and is missing, and the lines to paste at the PBX.");
    }

    /// Let the user's phone call a number
    ///
    /// The phone rings, and when it is answered the PBX dials. Needs `calls` in the control link, and the token of this user or of
    /// the operator. Every request is another call: after a 504 the call may have been started, so do not repeat it
    /// automatically.
    START_CALL: Post "/v1/calls/{uri}", body StartCall {
        performs(op::StartCall::INFO);
        example(json!({ "to": "102" }));
        returns(202, RINGS);
    }

    /// Let the user's phone take the call that rings at an extension
    ///
    /// As a call to the pickup code of the PBX, `calls.pickup`, with the extension.
    PICK_UP_CALL: Post "/v1/calls/{uri}/pickup", body PickUp {
        performs(op::StartCall::INFO);
        example(json!({ "of": "102" }));
        returns(202, RINGS);
    }
}
