//! The number of pods of a StatefulSet, and which pods are beyond it. Pure.

use serde::Deserialize;

/// The relevant fields of a StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    pub replicas: u32,
    /// The ordinal of the first pod.
    pub first: u32,
    pub is_deleted: bool,
}

impl Scale {
    /// Parses the JSON of a StatefulSet.
    pub fn read(json: &[u8]) -> serde_json::Result<Scale> {
        let StatefulSet { metadata, spec } = serde_json::from_slice(json)?;
        Ok(Scale {
            // The default of Kubernetes.
            replicas: spec.replicas.unwrap_or(1),
            first: spec.ordinals.map_or(0, |ordinals| ordinals.start),
            is_deleted: metadata.deletion_timestamp.is_some(),
        })
    }

    /// Returns whether the pod with this ordinal is beyond the number of replicas. None is while the set is deleted or scaled to 0:
    /// that is a pause or the end of the whole cluster, not a scale-down.
    pub fn is_beyond(&self, pod: u32) -> bool {
        let Scale { replicas, first, is_deleted } = *self;
        let is_wanted = pod >= first && pod - first < replicas;
        replicas > 0 && !is_deleted && !is_wanted
    }
}

/// Returns the ordinal of a pod, if its name belongs to the set: SET-0, SET-1 and so on.
pub fn number_of(pod: &str, set: &str) -> Option<u32> {
    let number = pod.strip_prefix(set)?.strip_prefix('-')?;
    number.bytes().all(|digit| digit.is_ascii_digit()).then(|| number.parse().ok())?
}

#[derive(Deserialize)]
struct StatefulSet {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    deletion_timestamp: Option<String>,
}

#[derive(Deserialize)]
struct Spec {
    replicas: Option<u32>,
    ordinals: Option<Ordinals>,
}

#[derive(Deserialize)]
struct Ordinals {
    #[serde(default)]
    start: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn beyond(json: &str) -> Vec<u32> {
        let scale = Scale::read(json.as_bytes()).unwrap();
        (0..6).filter(|pod| scale.is_beyond(*pod)).collect()
    }

    #[test]
    fn a_pod_outside_the_ordinals_of_its_set_is_beyond_the_replicas() {
        assert_eq!(beyond(r#"{"metadata": {"name": "m"}, "spec": {"replicas": 3}}"#), [3, 4, 5]);
        assert_eq!(
            beyond(r#"{"metadata": {}, "spec": {"replicas": 3, "ordinals": {"start": 2}}}"#),
            [0, 1, 5]
        );
        assert_eq!(beyond(r#"{"metadata": {}, "spec": {}}"#), [1, 2, 3, 4, 5]);
    }

    #[test]
    fn no_pod_is_beyond_the_replicas_of_a_set_that_is_deleted_or_scaled_to_0() {
        let deleted =
            r#"{"metadata": {"deletionTimestamp": "2026-03-01T00:00:00Z"}, "spec": {"replicas": 1}}"#;

        assert_eq!(beyond(r#"{"metadata": {}, "spec": {"replicas": 0}}"#), [0; 0]);
        assert_eq!(beyond(deleted), [0; 0]);
    }

    #[test]
    fn the_ordinal_of_a_pod_is_in_its_name() {
        assert_eq!(number_of("presence-manager-12", "presence-manager"), Some(12));
        for other in [
            "presence-manager",
            "presence-manager-",
            "presence-manager-+1",
            "manager-1",
            "presence-manager-a-1",
        ] {
            assert_eq!(number_of(other, "presence-manager"), None, "{other}");
        }
    }
}
