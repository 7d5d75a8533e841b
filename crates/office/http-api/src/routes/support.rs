//! The route behind `vedette ctl support`.

use proto::{Operation, op};

use crate::json::SupportArchive;

routes! {
    /// The contents of a support archive
    ///
    /// The status of the cluster, and the settings, version, metrics and latest log lines of every process. It has no secrets, no
    /// presence documents and no addresses of users.
    SUPPORT: Get "/v1/support", reply SupportArchive {
        performs(op::CollectReports::INFO);
        returns(200, "The reports, and the names of the processes that have sent no report.");
    }
}
