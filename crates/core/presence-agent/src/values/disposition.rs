//! What the response to a NOTIFY means for the subscription (RFC 6665 section 4.2.2, RFC 5057 section 5.1).
//!
//! Our dialogs have one usage each, so it makes no difference whether a response ends the usage or the dialog. The
//! origin of a response does: 481, 405, 489 and 501 come from the phone and are final. "Unreachable" statuses come
//! from proxies and may be temporary, for example while a proxy restarts without its registrations. If those ended
//! the subscription, a busy lamp would stay dark until the phone subscribes again.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    Delivered,
    /// The phone has no such subscription.
    Unknown,
    /// The phone does not support these NOTIFYs.
    Unsupported,
    /// A proxy found no route to the phone.
    Unreachable,
    /// The phone is offline for now.
    Offline,
    /// Another failure; the NOTIFY is retried.
    Failed,
}

impl Disposition {
    /// `has_retry_after`: the response asks for a retry, so it is not final.
    pub fn of(status: u16, has_retry_after: bool) -> Disposition {
        match status {
            200..=299 => Disposition::Delivered,
            481 => Disposition::Unknown,
            405 | 489 | 501 => Disposition::Unsupported,
            _ if has_retry_after => Disposition::Failed,
            404 | 410 | 416 | 482 | 484 | 485 | 502 | 604 => Disposition::Unreachable,
            408 | 480 => Disposition::Offline,
            _ => Disposition::Failed,
        }
    }

    /// Returns the label value in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Disposition::Delivered => "delivered",
            Disposition::Unknown => "unknown_subscription",
            Disposition::Unsupported => "not_understood",
            Disposition::Unreachable => "unreachable",
            Disposition::Offline => "away",
            Disposition::Failed => "failed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_a_retry_after_only_an_unknown_or_unsupported_subscription_ends() {
        let of = |status| Disposition::of(status, true);

        assert_eq!([404, 480, 503, 604].map(of), [Disposition::Failed; 4]);
        assert_eq!([of(481), of(489)], [Disposition::Unknown, Disposition::Unsupported]);
    }
}
