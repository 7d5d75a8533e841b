//! Tenants and their usage.

use proto::{Operation, op};
use serde_json::json;

use crate::json::{SetTenant, Tenant, Tenants, UsageReport};
use crate::names::CSV;
use crate::query::{TenantRemovalQuery, TenantsQuery, UsageQuery};

const TENANT_NAME: &str =
    "1 to 64 letters, digits, `-`, `_` or `.`; for a domain without a tenant that domain.";

routes! {
    /// The tenants with their domains
    TENANTS: Get "/v1/tenants", query TenantsQuery, reply Tenants {
        performs(op::FindTenants::INFO);
        returns(200, "Those that the token covers.");
    }

    /// A tenant
    TENANT: Get "/v1/tenants/{name}", reply Tenant {
        performs(op::FindTenants::INFO);
        segment("name", TENANT_NAME);
        returns(200, "The tenant without its secret.");
        tagged();
    }

    /// Add or change a tenant
    ///
    /// Only operators set `domains`, `watched_by`, `max_people` and `suspended`. 409: the settings file has the tenant, or another
    /// tenant has the domain.
    SET_TENANT: Patch "/v1/tenants/{name}", body SetTenant, reply Tenant {
        performs(op::SetTenant::INFO);
        segment("name", TENANT_NAME);
        example(json!({ "domains": ["acme.example"], "forbidden_targets": ["00*"] }));
        returns(200, "The tenant without its secret.");
        conditional();
        tagged();
    }

    /// Remove a tenant
    ///
    /// 409: the tenant has people, and `erase` is missing. Needs the operator's token.
    REMOVE_TENANT: Delete "/v1/tenants/{name}", query TenantRemovalQuery {
        performs(op::SetTenant::INFO);
        segment("name", TENANT_NAME);
        returns(202, "With `erase`: the tenant has the state `removing` until it is gone.");
        returns(204, "The tenant is removed.");
        conditional();
    }

    /// The usage of each tenant and day
    ///
    /// For invoices: people, registered phones and subscriptions. Needs a token with the role `usage` or `operator`.
    USAGE: Get "/v1/usage", query UsageQuery, reply UsageReport {
        performs(op::GetUsage::INFO);
        returns_as(200, &[CSV], "Oldest first. The figures of a removed tenant stay.");
    }
}
