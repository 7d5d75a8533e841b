//! Metrics of the connectors.

use ::metrics::{Counter, Gauge, counter, gauge};
use runtime::metric_list;

use crate::deliveries::{DeliveryCounts, Description};

metric_list! {
    counter STATES = "vedette_connector_states_total"
        "States for other systems, by `connector` (`(tenants)` for all that tenants have set) and `outcome`: delivered, renewed (sent again before the other system forgets it), replaced (by a newer state, before it was sent), own (reported by the other system itself), failed (will be repeated), rejected (dropped), not_renewed (delivered, but not renewed, because too many are).";
    gauge PRESENTITIES = "vedette_connector_presentities"
        "Presentities that a connector remembers, by `connector` and `phase`: waiting (for a delivery), in_progress, renewed (delivered, and sent again from time to time).";
    gauge UNAVAILABLE = "vedette_connector_unavailable"
        "The groups in which a connector's other system is unavailable, so that its deliveries pause, by `connector`.";
    gauge REFUSED = "vedette_connector_refused"
        "The groups in which a connector's other system refuses the states of all users, so that it tries one at a time, by `connector`.";
}

/// Publishes the numbers of one running connector. Several may have the same name, so only changes are added.
pub(crate) struct Published {
    counters: [Counter; 7],
    gauges: [Gauge; 5],
    counted: [u64; 7],
    gauged: [f64; 5],
}

impl Published {
    pub fn new(name: &str) -> Published {
        let outcomes = ["delivered", "renewed", "replaced", "own", "failed", "rejected", "not_renewed"];
        let phase = |phase| gauge!(PRESENTITIES, "connector" => name.to_owned(), "phase" => phase);
        Published {
            counters: outcomes
                .map(|outcome| counter!(STATES, "connector" => name.to_owned(), "outcome" => outcome)),
            gauges: [
                phase("waiting"),
                phase("in_progress"),
                phase("renewed"),
                gauge!(UNAVAILABLE, "connector" => name.to_owned()),
                gauge!(REFUSED, "connector" => name.to_owned()),
            ],
            counted: [0; 7],
            gauged: [0.0; 5],
        }
    }

    pub fn update(&mut self, counts: DeliveryCounts, description: &Description) {
        let DeliveryCounts { delivered, renewed, replaced, own, failed, rejected, not_renewed } = counts;
        let counts = [delivered, renewed, replaced, own, failed, rejected, not_renewed];
        for ((counter, new), old) in self.counters.iter().zip(counts).zip(&mut self.counted) {
            counter.increment(new - std::mem::replace(old, new));
        }
        let Description { waiting, in_progress, renewed, paused, is_refused, .. } = description;
        let [paused, refused] = [paused.is_some(), *is_refused].map(f64::from);
        self.gauge([*waiting as f64, *in_progress as f64, *renewed as f64, paused, refused]);
    }

    fn gauge(&mut self, values: [f64; 5]) {
        for ((gauge, new), old) in self.gauges.iter().zip(values).zip(&mut self.gauged) {
            gauge.increment(new - std::mem::replace(old, new));
        }
    }
}

impl Drop for Published {
    fn drop(&mut self) {
        self.gauge([0.0; 5]);
    }
}
