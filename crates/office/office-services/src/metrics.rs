//! The metrics of the office at a manager.

runtime::metric_list! {
    counter USAGE_COUNTS = "vedette_manager_usage_counts_total"
        "Counts of the usage of tenants, by `result`: ok, or failed if a group did not answer.";
    counter CALENDARS_FAILED = "vedette_manager_calendars_failed_total"
        "Attempts to read the calendar of a user that failed; the log has the reasons.";
}
