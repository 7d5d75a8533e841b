//! The operator's routes about the cluster.

use proto::{Operation, op};
use serde_json::json;

use crate::description::RoutePace;
use crate::json::{
    ClusterStatus, ConfirmTime, GroupSplit, Members, NewGroup, Promote, Promotion, Switchover, UpgradeStatus,
};
use crate::names::FILE;
use crate::route::NotJson;

const MEMBER_NAME: &str = "The name of a manager, such as `manager-2`.";
const CHANGED: &str = "The members after the change.";

routes! {
    /// Members, groups, leaders, log positions
    STATUS: Get "/v1/status", reply ClusterStatus {
        performs(op::Status::INFO);
        returns(200, "Every member, whether it answers or not; every configured manager while no member is known.");
    }

    /// The members of the cluster
    MEMBERS: Get "/v1/members", reply Members {
        performs(op::Members::INFO);
        returns(200, "The managers that belong to the cluster, and the part that each takes.");
    }

    /// Take a member back
    ///
    /// Ends a drain or a removal that is under way, and lets a name join again that was removed. A manager with a new name
    /// joins by itself.
    ADD_MEMBER: Put "/v1/members/{name}", reply Members {
        performs(op::ChangeMember::INFO);
        segment("name", MEMBER_NAME);
        returns(200, CHANGED);
    }

    /// Drain a member
    ///
    /// For maintenance: it goes on voting, and leads and serves nothing until it starts again or is added.
    DRAIN_MEMBER: Post "/v1/members/{name}/drain", reply Members {
        performs(op::ChangeMember::INFO);
        segment("name", MEMBER_NAME);
        returns(200, CHANGED);
    }

    /// Remove a member
    ///
    /// It hands over what it leads and serves, and is out of the cluster some seconds later; until it is added it does not
    /// join again. Refused with 409 unless a majority of the others answers.
    REMOVE_MEMBER: Delete "/v1/members/{name}", reply Members {
        performs(op::ChangeMember::INFO);
        segment("name", MEMBER_NAME);
        returns(200, "The members after the decision: this one is leaving.");
    }

    /// Split a group
    ///
    /// Half of its slots move to a new group within seconds, while both serve; `GET /v1/status` shows the progress. Each
    /// request adds a group, and groups are never merged. Refused with 409 during another split, a change of the members or
    /// an upgrade.
    SPLIT_GROUP: Post "/v1/groups", body NewGroup, reply GroupSplit {
        performs(op::SplitGroup::INFO);
        example(json!({ "split_from": 1 }));
        returns(202, "The split has begun.");
    }

    /// Change the serving site without a loss
    ///
    /// The standbys get the votes, and the managers of the serving site become their standbys. `GET /v1/status` has
    /// `is_switching_sites` until that is done. Refused with 409 unless all managers answer and the standbys are up to date.
    /// Repeating it is harmless.
    SWITCH_SITES: Post "/v1/site/switchover", body Switchover {
        performs(op::SwitchSites::INFO);
        example(json!({ "to": "berlin" }));
        returns(204, "The switchover has begun, or that site serves already.");
    }

    /// Make the second site the cluster
    ///
    /// The standby with the most founds a new cluster, and the other managers join it. Refused with 409 while a majority of
    /// the serving site answers.
    PROMOTE_SITE: Post "/v1/site/promotion", body Promote, reply Promotion {
        performs(op::Promote::INFO);
        example(json!({ "first_site_is_stopped": true }));
        returns(202, "The promotion has begun.");
    }

    /// Withdraw a promotion whose founder is lost
    ///
    /// The standbys that answer withdraw their agreement to the founder, so that another standby can be promoted or the former
    /// site can start. The changes that the founder has acknowledged are lost. Refused with 409 if the new cluster answers, or
    /// no standby has agreed.
    WITHDRAW_PROMOTION: Delete "/v1/site/promotion" {
        performs(op::Promote::INFO);
        returns(204, "The promotion is withdrawn.");
    }

    /// Confirm that the managers' clocks are right
    ///
    /// The cluster takes their time, also if it is earlier, and deletes at once what is too old by that time. Refused with
    /// 409 unless a majority of the clocks shows the time in the request. Repeating it is harmless.
    CONFIRM_TIME: Post "/v1/clock/confirmation", body ConfirmTime {
        performs(op::ConfirmTime::INFO);
        example(json!({ "time": "2027-01-15T09:30:00Z" }));
        returns(204, "Every group has that time.");
    }

    /// How far an upgrade of the managers is
    UPGRADE: Get "/v1/upgrade", reply UpgradeStatus {
        performs(op::Upgrade::INFO);
        returns(200, "The cluster's present level, and what the build of each member supports.");
    }

    /// Finish an upgrade
    ///
    /// Raises the cluster's level to what every member supports; older releases cannot take part from then on. Refused with
    /// 409 while a member runs an older release or does not answer. Repeating it is harmless.
    FINISH_UPGRADE: Post "/v1/upgrade/finish", reply UpgradeStatus {
        performs(op::FinishUpgrade::INFO);
        returns(200, "The cluster's new level; the present one if no member supports more.");
    }

    /// Release a cluster that was restored under another secret
    ///
    /// Its connectors, PBXs, peers and calendars start. Refused with 409 for a drill. Repeating it is harmless.
    RELEASE_HOLD: Delete "/v1/hold" {
        performs(op::ReleaseHold::INFO);
        returns(204, "The cluster is not held.");
    }

    /// A backup of the cluster
    ///
    /// One file from which `vedette restore` founds a new cluster. It holds every change that was acknowledged before, and
    /// the record of changes: no passwords of users, but the hashes of those in the directory, and the secrets of connectors
    /// and PBXs that came through the API. Without a majority it has what one manager knows. A manager takes one at a time.
    BACKUP: Get "/v1/backup", raw NotJson {
        performs(op::Backup::INFO);
        pace(RoutePace::Stream);
        returns_as(200, &[FILE], "The file. `vedette restore` recognises a file that was cut off.");
    }
}
