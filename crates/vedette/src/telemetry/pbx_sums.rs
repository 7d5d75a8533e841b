//! Replaces the series of each PBX on the page of metrics by one series for all, for `http.sum_pbx_metrics`.
//!
//! The recorder cannot remove a series. So the sums are made from its page, and a reload can switch them on and off.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The value of the label in place of the domains. The PBXs that tenants have entered are one series already, `(tenants)`.
const OF_OPERATOR: &str = "(operator)";

/// The start of the lines that can name a PBX, the label with its domain, and how two values become one.
const FAMILIES: [(&str, &str, Join); 6] = [
    ("vedette_pbx_", "pbx=\"", add),
    // An alert for 0 must fire if any PBX is silent.
    ("vedette_dispatcher_upstreams_live{", "upstream=\"", f64::min),
    ("vedette_dispatcher_upstream_requests_total{", "upstream=\"", add),
    ("vedette_dispatcher_registrations_bypassing_total{", "upstream=\"", add),
    ("vedette_work_failing{kind=\"pbx\"", "name=\"", add),
    ("vedette_work_last_success_timestamp_seconds{kind=\"pbx\"", "name=\"", f64::max),
];

type Join = fn(f64, f64) -> f64;

/// Whether the page has the sums. Clones share the value.
#[derive(Clone, Default)]
pub struct PbxSums(Arc<AtomicBool>);

impl PbxSums {
    pub fn set(&self, is_on: bool) {
        self.0.store(is_on, Ordering::Relaxed);
    }

    pub fn apply(&self, page: String) -> String {
        if self.0.load(Ordering::Relaxed) { summed(&page) } else { page }
    }
}

/// Returns the page with sums in place of the series of each PBX.
pub fn summed(page: &str) -> String {
    let mut text = String::new();
    let mut sums = BTreeMap::new();
    for line in page.lines() {
        if let Some((series, value, join)) = of_one_pbx(line) {
            sums.entry(series).and_modify(|sum| *sum = join(*sum, value)).or_insert(value);
            continue;
        }
        // Prometheus needs the lines of one metric together, so the sums come before the next metric.
        if line.is_empty() || line.starts_with('#') {
            text += &lines_of(std::mem::take(&mut sums));
        }
        text += line;
        text.push('\n');
    }
    text + &lines_of(sums)
}

/// Returns the series in which a line is summed, with the value of that line; `None` if the line names no single PBX.
fn of_one_pbx(line: &str) -> Option<(String, f64, Join)> {
    let (_, label, join) = FAMILIES.iter().find(|(start, ..)| line.starts_with(start))?;
    let (series, value) = line.rsplit_once(' ')?;
    let (before, rest) = series.split_once(label)?;
    let (name, after) = rest.split_once('"')?;
    // The upstreams of the settings have a critical alert, so they keep their series.
    let is_of_settings = name == "default" || name.bytes().all(|byte| byte.is_ascii_digit());
    if is_of_settings || name == "(tenants)" {
        return None;
    }
    Some((format!("{before}{label}{OF_OPERATOR}\"{after}"), value.parse().ok()?, *join))
}

fn lines_of(sums: BTreeMap<String, f64>) -> String {
    sums.iter().map(|(series, sum)| format!("{series} {sum}\n")).collect()
}

fn add(one: f64, other: f64) -> f64 {
    one + other
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_series_of_pbxs_are_joined_within_their_metric_and_all_others_stay() {
        let page = r#"# TYPE vedette_pbx_down gauge
vedette_pbx_down{pbx="a.test",link="ami"} 1
vedette_pbx_down{pbx="(tenants)",link="ami"} 5
vedette_pbx_down{pbx="b.test",link="ami"} 2
vedette_pbx_down{pbx="b.test",link="sip"} 0

vedette_pbx_configured 7

vedette_dispatcher_upstreams_live{upstream="a.test"} 1
vedette_dispatcher_upstreams_live{upstream="b.test"} 0
vedette_dispatcher_upstreams_live{upstream="default"} 1
vedette_dispatcher_upstreams_live{upstream="2"} 1

vedette_work_last_success_timestamp_seconds{kind="pbx",name="a.test"} 1700000002
vedette_work_last_success_timestamp_seconds{kind="pbx",name="b.test"} 1700000001
vedette_work_last_success_timestamp_seconds{kind="connector",name="crm"} 9
"#;

        let expected = r#"# TYPE vedette_pbx_down gauge
vedette_pbx_down{pbx="(tenants)",link="ami"} 5
vedette_pbx_down{pbx="(operator)",link="ami"} 3
vedette_pbx_down{pbx="(operator)",link="sip"} 0

vedette_pbx_configured 7

vedette_dispatcher_upstreams_live{upstream="default"} 1
vedette_dispatcher_upstreams_live{upstream="2"} 1
vedette_dispatcher_upstreams_live{upstream="(operator)"} 0

vedette_work_last_success_timestamp_seconds{kind="connector",name="crm"} 9
vedette_work_last_success_timestamp_seconds{kind="pbx",name="(operator)"} 1700000002
"#;
        assert_eq!(summed(page), expected);
    }
}
