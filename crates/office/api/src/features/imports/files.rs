//! The import of a file: parses it with the columns that its tenant has chosen, and keeps new choices for the next file.

use axum::body::Bytes;
use catalogue::PERSON_TEXTS;
use http_api::query::ImportQuery;
use proto::{op, v1};
use provisioning::RowAction;
use reasons::Reason;
use sheets::{BadSheet, PeopleSheet, SheetColumn, SheetOptions};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{Import, ImportApi, MAX_IMPORT_BYTES, STEP_TIME, busy, choices, too_large};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::managers::writes::in_own_time;

/// The files that are parsed, wait for the parser, or wait for their plan.
static FILES: Semaphore = Semaphore::const_new(8);
/// One file is parsed at a time, beside the threads that answer requests.
static PARSER: Semaphore = Semaphore::const_new(1);

impl ImportApi {
    /// Imports a CSV file or a workbook. Sets `columns` also if the import is refused, so that a page can offer another choice.
    pub async fn import_file(
        &self,
        caller: &Caller,
        file: Bytes,
        query: &ImportQuery,
        columns: &mut Vec<SheetColumn>,
    ) -> ApiResult<Import> {
        self.gate.admit::<op::Import>(caller, Default::default()).await?;
        if file.len() > MAX_IMPORT_BYTES {
            return Err(too_large(MAX_IMPORT_BYTES));
        }
        let mut request = choices::request(query)?;
        let chosen = choices::columns(query)?;
        let _place = FILES.try_acquire().map_err(|_| busy())?;
        let domain = query.domain.clone().or_else(|| self.gate.addresses.only_domain(caller));
        request.domain = domain.clone().unwrap_or_default();
        let tenant = in_own_time(self.tenant_of(caller, &request.domain)).await?;
        let stored = tenant.iter().flat_map(|tenant| &tenant.import_columns);
        let (kept, unread) = choices::kept_columns(stored.map(String::as_str));
        let to_keep =
            Some(kept.updated(&chosen).items()).filter(|items| *items != kept.items() || !unread.is_empty());

        let texts = PERSON_TEXTS.iter().map(|field| (field.key, field.set_typed)).collect();
        let options = SheetOptions { domain, encoding: query.encoding.clone(), chosen, kept, texts };
        let mut sheet = match parse(file, options).await? {
            Ok(sheet) => sheet,
            Err(bad) => {
                *columns = bad.columns;
                let hint = bad.remedy.and(reasons::nothing_changed());
                return Err(ApiError::bad_request(bad.reason, hint));
            }
        };
        if request.is_complete {
            let is_unmatchable = |row: &&v1::ImportRow| {
                row.fields.as_ref().is_none_or(|fields| {
                    fields.address.is_empty() && fields.email.is_none() && fields.supplier_id.is_none()
                })
            };
            let lines = sheet.rows.iter().filter(is_unmatchable).map(|row| row.line.to_string()).collect();
            sheet.warnings.extend(sheets::warning_about((reasons::lines_unmatched(), lines)));
        }
        *columns = sheet.columns;
        request.rows = sheet.rows;
        request.supplier = if sheet.supplier.is_empty() {
            provisioning::ImportOptions::OWN_SUPPLIER.to_owned()
        } else {
            sheet.supplier
        };
        choices::check_rows(&request)?;

        let mut import = self.import(caller, request).await?;
        import.file_warnings = unread.into_iter().map(Reason::from).chain(sheet.warnings).collect();
        if let Some(items) = to_keep
            && !query.preview
            && import.count(RowAction::Refused) == 0
            && let Err(error) = in_own_time(self.keep_columns(caller, tenant, items)).await
        {
            let warning = format!("the choice of columns is not kept for the next import: {error}");
            import.plan.warnings.push(warning);
        }
        Ok(import)
    }

    /// Returns the tenant of a domain; for an empty domain the only tenant of the caller.
    async fn tenant_of(&self, caller: &Caller, domain: &str) -> ApiResult<Option<v1::Tenant>> {
        let found = self.gate.call::<op::FindTenants>(caller, Default::default()).await?;
        let mut tenants: Vec<_> = found.tenants.into_iter().filter_map(|shown| shown.tenant).collect();
        tenants.retain(|tenant| {
            domain.is_empty() || tenant.domains.iter().any(|own| own.eq_ignore_ascii_case(domain))
        });
        Ok(tenants.pop().filter(|_| tenants.is_empty()))
    }

    async fn keep_columns(
        &self,
        caller: &Caller,
        tenant: Option<v1::Tenant>,
        items: Vec<String>,
    ) -> ApiResult<()> {
        let tenant = tenant
            .ok_or_else(|| ApiError::bad_request("the import is not for one tenant", "name its domain"))?;
        let import_columns = Some(v1::Addresses { addresses: items });
        let request = v1::SetTenantRequest { name: tenant.name, import_columns, ..Default::default() };
        let changed = self.gate.call::<op::SetTenant>(caller, request).await?;
        self.managers.reach(changed.version).await;
        Ok(())
    }
}

async fn parse(file: Bytes, options: SheetOptions) -> ApiResult<Result<PeopleSheet, BadSheet>> {
    let permit = timeout(STEP_TIME, PARSER.acquire()).await.map_err(|_| busy())?;
    let parse = move || {
        // The thread has the permit, because it continues if the client disconnects.
        let _permit = permit;
        sheets::people(&file, &options)
    };
    let parsed = runtime::spawn_blocking(parse).await;
    parsed.map_err(|_| ApiError::bad_request("the file cannot be read", "save it as CSV in UTF-8"))
}
