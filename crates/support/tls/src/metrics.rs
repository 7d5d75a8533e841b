//! Metrics of TLS.

use runtime::metric_list;

metric_list! {
    gauge EXPIRES = "vedette_tls_certificate_expires_seconds"
        "The moment at which the certificate in use expires, in seconds since 1970 (subtract time() for what is left), by what it is `for`: inner, billing or phones.";
    counter RELOADS = "vedette_tls_reloads_total"
        "Certificate files that changed and were read again, by `outcome`: used or refused.";
    counter HANDSHAKES = "vedette_tls_handshakes_total"
        "TLS connections established, by `side`: server or client.";
    counter PLAIN = "vedette_tls_plain_total"
        "Connections without TLS that tls.mode = \"prefer\" allowed, by `side`: server or client. Once it rises no more, mode can be require.";
    counter REFUSED = "vedette_tls_refused_total"
        "TLS connections that failed, or that the peer ended with an alert, by `reason`.";
}
