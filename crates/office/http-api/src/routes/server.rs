//! The routes about the process that answers.

use crate::json::Object;
use crate::names::TEXT;
use crate::route::NotJson;

routes! {
    /// The routes, for people
    INDEX: Get "/", raw NotJson {
        public();
        returns_as(200, &[TEXT], "A page of text.");
        returns(303, "For a client that prefers `text/html`: the page of its role, or the log-in.");
    }

    /// This API for programs
    OPENAPI: Get "/v1/openapi.json", reply Object {
        public();
        returns(200, "OpenAPI 3.1.");
    }

    /// Whether the process runs
    HEALTH: Get "/healthz", raw NotJson {
        public();
        returns_as(200, &[TEXT], "It does.");
    }

    /// Whether requests should be sent here
    READY: Get "/readyz", raw NotJson {
        public();
        returns_as(200, &[TEXT], "They should.");
        returns_as(503, &[TEXT], "Why they should not.");
    }

    /// Metrics in the Prometheus text format
    METRICS: Get "/metrics", raw NotJson {
        public();
        returns_as(200, &[TEXT], "All metrics.");
        returns_as(401, &[TEXT], "`http.metrics_token_file` is set, and the request lacks that token.");
    }
}
