//! Imports people from the rows of a file or of SCIM, from the accounts, or from a PBX. All rows are checked before the first one is stored.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use catalogue::{BadChangeKind, Editor, Tenancy, domain_of};
use control_link::PbxHosts;
use futures_util::{StreamExt, stream};
use placement::PresentityKey;
use presence_agent::api::{Actor, ApiReply, Write};
use presence_agent::shard::CommandRefusal;
use proto::v1::{self, ConnectorRights, ImportPiece, ImportRow, ImportSource, PersonFields};
use provisioning::{ImportOptions, ImportPlan, Importer, RowAction, RowSource};
use reasons::Reason;
use rpc::ReplyStream;
use rpc::refused;
use subscription_manager::config::LinkLimits;
use subscription_manager::office::{failure, new_id, refusal, refuse_lists};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status};

use super::PeopleService;
use crate::links::integrations::IntegrationEntries;
use crate::state::{OfficeApi, OfficeLink};
use crate::writes::conditions::{catch_up_integrations, time_left};
use crate::writes::import_plans;

/// After 4 s without a sign of this manager the HTTP role reports an interruption. An import that went on then could undo later changes,
/// such as an erasure.
const MAX_PAUSE: Duration = Duration::from_millis(3_500);

pub async fn import(
    service: &PeopleService,
    write: Write,
    mut request: v1::ImportRequest,
) -> Result<ReplyStream<ImportPiece>, Status> {
    let link = &service.link;
    let api = link.api()?;
    let source = request.source();
    let rights = request.rights.take().unwrap_or_default();
    let busy = |_| Status::resource_exhausted("this manager is busy with other imports; retry in a minute");
    // The one row of SCIM costs no more than the change of a person.
    let turn = (source != ImportSource::Scim).then(|| service.imports.clone().try_acquire_owned());
    let turn = turn.transpose().map_err(busy)?;
    let is_new_at_scim = source == ImportSource::Scim && request.rows.iter().all(|row| row.person == 0);
    // The change of a known user of SCIM adds no person, and the block of a leaver must not wait for a long import.
    let lock = if (turn.is_some() || is_new_at_scim) && !request.is_preview {
        Some(lock_tenant(service, api, &request, &rights).await)
    } else {
        None
    };
    let tenancy = link.catalogue().newest().await?;
    // Every planned record names its revision in this catalogue. If that was read before the deadline, the import replaces no later write.
    if time_left(&write, api).is_some_and(|left| left.is_zero()) {
        return Err(failure(ApiReply::Refused(CommandRefusal::Late)));
    }
    let options = options(link, &write, &mut request).await?;
    let mut warnings = Vec::new();
    let rows = match source {
        ImportSource::Rows => of_file(api, api.editor(&tenancy, &rights), request.rows, &mut warnings),
        ImportSource::Scim => of_scim(api.editor(&tenancy, &rights), request.rows, &options.domain)?,
        ImportSource::Accounts => of_accounts(api, &tenancy, &rights).await?,
        ImportSource::Pbx => of_pbx(link, &tenancy, &rights, &request.domain, &mut warnings).await?,
        ImportSource::Waiting => Vec::new(),
    };
    let has_accounts = api.has_accounts;
    let planned = tenancy.clone();
    let plan = move || {
        let editor = Editor { tenancy: &planned, rights: &rights, has_accounts };
        let importer = Importer { editor };
        let plan = match source {
            ImportSource::Scim => importer.plan_unattended(|| rows.clone(), &options, new_id),
            _ => importer.plan(rows, &options, new_id),
        };
        (plan, options.lists)
    };
    let (mut plan, lists) = match source {
        ImportSource::Scim => plan(),
        _ => runtime::allocator::spawn_large(plan)
            .await
            .map_err(|error| Status::internal(error.to_string()))?,
    };
    if source == ImportSource::Scim
        && let Some(bad) = plan.refusal.take()
    {
        return Err(refusal(bad));
    }
    ask_billing(link, source, &mut plan).await?;
    match api.check_room(&plan.after_moves, plan.people()) {
        // The choices that make room are made in the preview.
        Err(full) if request.is_preview => warnings.push(format!(
            "the import will be refused: {}; hide missing people, or pass rows over",
            full.message()
        )),
        room => room?,
    }
    plan.changes.iter().try_for_each(|(person, _)| refuse_lists(&tenancy, &lists, person))?;
    let locks_out = plan.locks_out(&tenancy, &write.audit_entry().who);
    if locks_out {
        warnings.insert(0, catalogue::OWN_LOCK_OUT.to_owned());
    }
    warnings.append(&mut plan.warnings);
    let mut coded = Vec::new();
    if plan.may_add_doubles {
        coded.push(reasons::maybe_listed_twice());
    }
    // The extensions of a PBX have their passwords there, so for that source the warning would come with every import.
    if has_accounts && source != ImportSource::Pbx {
        coded.extend(without_passwords(&api.integrations.entries(), &plan));
    }
    warnings.extend(coded.iter().map(Reason::to_string));

    let stores = !request.is_preview && plan.refused == 0;
    if stores && !request.is_confirmed && !plan.upset_domains.is_empty() {
        let remedy = "check the list in the preview, and confirm; nothing was changed";
        return Err(refusal(BadChangeKind::Conflict.because(plan.large_change(), remedy)));
    }
    let first = ImportPiece {
        rows: std::mem::take(&mut plan.rows),
        absent: std::mem::take(&mut plan.absent),
        needs_confirmation: plan.needs_confirmation,
        logs_sender_out: locks_out || plan.moves_sender,
        repeated_questions: std::mem::take(&mut plan.repeated_questions),
        warnings,
        warning_clauses: coded.iter().flat_map(proto::clauses_of).collect(),
        stored: 0,
        version: tenancy.catalogue.version(),
    };
    match turn {
        _ if !stores => Ok(stream::iter([Ok(first)]).boxed()),
        Some(turn) => Ok(store_in_task(link.clone(), tenancy, plan, write, first, (turn, lock))),
        None => {
            import_plans::store(link, tenancy, plan, &write, |_, _| {}, || true).await?;
            let version = api.known_catalogue().catalogue.version();
            let piece = ImportPiece { stored: rows_to_store(&first) as u32, version, ..first };
            Ok(stream::iter([Ok(piece)]).boxed())
        }
    }
}

impl PeopleService {
    /// Imports the people of a domain from its PBX, as an administrator would who answers no question and confirms no large change.
    pub async fn import_from_pbx(&self, domain: &str) -> Result<(), Status> {
        let actor = Actor { who: "phone system".to_owned(), door: "pbx".to_owned(), ..Actor::default() };
        let write = Write { actor: Some(actor.into()), ..Write::internal() };
        let request = v1::ImportRequest {
            rights: Some(ConnectorRights { is_operator: false, domains: vec![domain.to_owned()] }),
            source: ImportSource::Pbx.into(),
            domain: domain.to_owned(),
            ..Default::default()
        };
        let mut pieces = import(self, write, request).await?;
        while let Some(piece) = pieces.next().await {
            if piece?.rows.iter().any(|row| row.action == RowAction::Refused.name()) {
                return Err(Status::failed_precondition(
                    "an extension is refused; the preview of an import names it",
                ));
            }
        }
        Ok(())
    }
}

/// Waits for the end of another import of the tenant. Two plans from one catalogue would both add a person who is new in both lists.
async fn lock_tenant(
    service: &PeopleService,
    api: &OfficeApi,
    request: &v1::ImportRequest,
    rights: &ConnectorRights,
) -> OwnedMutexGuard<()> {
    let tenancy = api.known_catalogue();
    let first_row = request.rows.first().and_then(|row| row.fields.as_ref());
    let tenant = first_row
        .and_then(|fields| tenancy.tenant_of(domain_of(&fields.address)))
        .or_else(|| tenancy.tenant_of(&request.domain))
        .or_else(|| tenancy.tenant_of(rights.domains.first()?));
    let place = placement::hash(tenant.unwrap_or_default().as_bytes()) as usize % service.import_locks.len();
    service.import_locks[place].clone().lock_owned().await
}

async fn options(
    link: &OfficeLink,
    write: &Write,
    request: &mut v1::ImportRequest,
) -> Result<ImportOptions, Status> {
    let mut options = ImportOptions {
        source: match request.source() {
            ImportSource::Rows => RowSource::File,
            ImportSource::Scim => RowSource::Scim,
            ImportSource::Accounts => RowSource::Accounts,
            ImportSource::Pbx => RowSource::Pbx,
            ImportSource::Waiting => RowSource::Waiting,
        },
        is_by_address_only: request.source() == ImportSource::Rows && request.supplier.is_empty(),
        supplier: std::mem::take(&mut request.supplier),
        domain: connectors::normalized(request.domain.trim()),
        decisions: std::mem::take(&mut request.decisions),
        is_complete: request.is_complete,
        hides_missing: request.hides_missing,
        blocks_disabled: request.blocks_disabled,
        kept: request
            .kept
            .iter()
            .map(|address| address.trim().trim_start_matches("sip:").to_owned())
            .collect(),
        is_confirmed: request.is_confirmed,
        accepts_new_ids: request.accepts_new_ids,
        actor: write.audit_entry().who,
        ..import_plans::options(link).await?
    };
    if matches!(options.source, RowSource::Scim | RowSource::Waiting) {
        options.is_complete = false;
    }
    Ok(options)
}

/// Returns the first piece, followed by the progress.
fn store_in_task(
    link: OfficeLink,
    tenancy: Tenancy,
    plan: ImportPlan,
    write: Write,
    first: ImportPiece,
    turn: (OwnedSemaphorePermit, Option<OwnedMutexGuard<()>>),
) -> ReplyStream<ImportPiece> {
    let all = rows_to_store(&first);
    // There is a piece for each command, so the queue is shorter than the rows.
    let (sender, pieces) = mpsc::unbounded_channel();
    let _ = sender.send(Ok(first));
    runtime::spawn(async move {
        let _turn = turn;
        let piece =
            |stored: usize, version| ImportPiece { stored: stored as u32, version, ..ImportPiece::default() };
        let before_aliases = all.saturating_sub(plan.aliases.len());
        let mut done = 0;
        let progress = |stored: usize, version| {
            done = stored.min(before_aliases);
            let _ = sender.send(Ok(piece(done, version)));
        };
        let mut checked_at = None;
        let is_awaited = || {
            !sender.is_closed()
                && checked_at.replace(Instant::now()).is_none_or(|at| at.elapsed() < MAX_PAUSE)
        };
        let result = import_plans::store(&link, tenancy, plan, &write, progress, is_awaited).await;
        let last = match result.and_then(|()| link.api()) {
            Ok(api) => Ok(piece(all, api.known_catalogue().catalogue.version())),
            Err(status) => Err(refused(
                Code::FailedPrecondition,
                format!("the import stopped after {done} of {all} people: {}", status.message()),
                reasons::import_again(),
            )),
        };
        let _ = sender.send(last);
    });
    UnboundedReceiverStream::new(pieces).boxed()
}

fn rows_to_store(first: &ImportPiece) -> usize {
    first.rows.iter().filter(|row| RowAction::named(&row.action).is_some_and(RowAction::stores)).count()
}

fn without_passwords(entries: &IntegrationEntries, plan: &ImportPlan) -> Option<Reason> {
    let added = plan.people().filter(|person| person.revision == 0);
    let count = added
        .filter(|person| !has_sip_password(person) && !is_vouched(entries, domain_of(&person.address)))
        .count();
    (count > 0).then(|| reasons::no_sip_passwords(&count))
}

/// Completes a plan with what only billing or the accounts file knows.
async fn ask_billing(link: &OfficeLink, source: ImportSource, plan: &mut ImportPlan) -> Result<(), Status> {
    let api = link.api()?;
    if api.auth.is_some() && source != ImportSource::Accounts {
        skip_aliases(link, &api.limits(), plan).await;
    }
    for (person, _) in &mut plan.changes {
        if !api.has_accounts && person.role() != v1::Role::User {
            person.login_needs_account |=
                link.resolve(PresentityKey::restored(&person.address)).await?.is_account;
        }
    }
    Ok(())
}

/// Asks billing about each new main address, until billing fails or the time is over.
async fn skip_aliases(link: &OfficeLink, limits: &LinkLimits, plan: &mut ImportPlan) {
    let added =
        plan.rows.iter().filter(|row| row.action == RowAction::Add.name() || !row.former_address.is_empty());
    let added: Vec<_> = added.map(|row| PresentityKey::restored(&row.address)).collect();
    let mut unasked = added.len();
    let mut owners = BTreeMap::new();
    let ask = |address: PresentityKey| async move { (link.resolve(address.clone()).await, address) };
    let answers = stream::iter(added).map(ask).buffer_unordered(limits.import_questions);
    let mut answers = pin!(answers.take_until(sleep(limits.import_asking)));
    while let Some((Ok(owner), address)) = answers.next().await {
        unasked -= 1;
        if owner.main != address {
            owners.insert(address.to_string(), owner.main.to_string());
        }
    }
    plan.skip_further(&owners);
    if unasked > 0 {
        metrics::counter!(subscription_manager::metrics::FULL, "bound" => "import_asking").increment(1);
        plan.warnings.push(format!(
            "billing did not answer in time about {unasked} new addresses, so some may be aliases of other accounts"
        ));
    }
}

fn of_file(
    api: &OfficeApi,
    editor: Editor<'_>,
    mut rows: Vec<ImportRow>,
    warnings: &mut Vec<String>,
) -> Vec<ImportRow> {
    if !api.has_accounts && rows.iter_mut().map(remove_account).filter(|had| *had).count() > 0 {
        warnings.push("the passwords, logins and blocks of the file are left out, because the accounts come from billing or a file here".to_owned());
    }
    if remove_vouched_passwords(&api.integrations.entries(), editor, &mut rows) {
        warnings.push(
            "the SIP passwords of the file are left out, because the PBX vouches for the phones".to_owned(),
        );
    }
    rows
}

/// A copy would stay valid after a change at the PBX, so a file only replaces the passwords that people have here. Returns whether any
/// password was removed.
fn remove_vouched_passwords(
    entries: &IntegrationEntries,
    editor: Editor<'_>,
    rows: &mut [ImportRow],
) -> bool {
    let mut has_removed = false;
    for fields in rows.iter_mut().filter_map(|row| row.fields.as_mut()) {
        let Ok(address) = editor.address(&fields.address) else { continue };
        if is_vouched(entries, address.domain())
            && !editor
                .tenancy
                .catalogue
                .person(address.as_str())
                .is_some_and(|person| has_sip_password(&person))
        {
            has_removed |= !fields.sip_password().is_empty() || !fields.ha1().is_empty();
            fields.sip_password = None;
            fields.ha1 = None;
            fields.login = None;
        }
    }
    has_removed
}

fn is_vouched(entries: &IntegrationEntries, domain: &str) -> bool {
    entries.located(domain).is_some_and(|pbx| pbx.checked.settings.vouches)
}

fn has_sip_password(person: &v1::Person) -> bool {
    person.account.as_ref().is_some_and(|account| !account.ha1s.is_empty())
}

/// Checks the person that the row of SCIM names, and that its user name is unique in the tenant (RFC 7644 section 3.3).
fn of_scim(editor: Editor<'_>, rows: Vec<ImportRow>, domain: &str) -> Result<Vec<ImportRow>, Status> {
    let tenancy = editor.tenancy;
    let [row] = &rows[..] else { return Err(Status::invalid_argument("a request of SCIM has one row")) };
    let address = row.fields.as_ref().and_then(|fields| editor.address(&fields.address).ok());
    let mut tenant = tenancy.tenant_of(address.as_ref().map_or(domain, PresentityKey::domain));
    if row.person != 0 {
        let is_visible = |person: &v1::Person| {
            person.erasure == 0 && catalogue::covers(editor.rights, domain_of(&person.address))
        };
        let person = tenancy.catalogue.with_scim_person(row.person).filter(is_visible);
        let person = person.ok_or_else(|| {
            refusal(BadChangeKind::Missing.because("no user has this id", "create the user"))
        })?;
        if row.revision != 0 && row.revision != person.revision {
            return Err(Status::aborted("the user has been changed meanwhile; retry"));
        }
        tenant = tenancy.tenant_of(domain_of(&person.address));
    }
    let is_other = |person: v1::Person| {
        catalogue::succession::scim_id(&person) != Some(row.person)
            && person.erasure == 0
            && tenancy.tenant_of(domain_of(&person.address)) == tenant
    };
    if let Some(record) = &row.record
        && tenancy.catalogue.with_user_name(&record.user_name).any(is_other)
    {
        return Err(refused(
            Code::AlreadyExists,
            format!("another user has the userName {:?}", record.user_name),
            "change or delete that user",
        ));
    }
    Ok(rows)
}

/// Returns whether the row had any field that belongs to the supplier.
fn remove_account(row: &mut ImportRow) -> bool {
    let Some(fields) = &mut row.fields else { return false };
    let flags = [fields.is_blocked.take(), fields.publishes_for_domain.take()];
    let texts = [fields.sip_password.take(), fields.ha1.take(), fields.login.take()];
    texts.into_iter().flatten().any(|text| !text.is_empty()) || flags.contains(&Some(true))
}

async fn of_accounts(
    api: &OfficeApi,
    tenancy: &Tenancy,
    rights: &ConnectorRights,
) -> Result<Vec<ImportRow>, Status> {
    let no_list = |why: &str| refusal(BadChangeKind::Conflict.because(why, "import a file instead"));
    let auth =
        api.auth.as_ref().ok_or_else(|| no_list("this cluster has neither billing nor an accounts file"))?;
    let accounts = auth.accounts(api.limits().people).await?.ok_or_else(|| {
        no_list(
            "billing does not list its accounts (`AccountList`), or the auth-adapter is of an older release",
        )
    })?;
    Ok(Importer { editor: api.editor(tenancy, rights) }.account_rows(&accounts))
}

async fn of_pbx(
    link: &OfficeLink,
    tenancy: &Tenancy,
    rights: &ConnectorRights,
    domain: &str,
    warnings: &mut Vec<String>,
) -> Result<Vec<ImportRow>, Status> {
    let api = link.api()?;
    api.integrations.egress.check()?;
    // A switch may serve the domain only since the last change of the catalogue.
    catch_up_integrations(link).await?;
    let entries = api.integrations.entries();
    let domain = match connectors::normalized(domain.trim()) {
        named if !named.is_empty() => named,
        _ => only_linked_domain(&entries, rights)?,
    };
    let pbx = entries.pbx(&domain).filter(|pbx| pbx.has_control() && catalogue::covers(rights, &domain));
    let pbx = pbx.ok_or_else(no_control_link)?;
    let has_ami = pbx.has_ami();
    let is_own_entry = pbx.settings.domain == domain;
    let hosts = if is_own_entry { entries.own_hosts(&pbx) } else { PbxHosts::of([domain.clone()]) };
    // The warnings of a shared switch may name the domains of other tenants.
    let shows_warnings = rights.is_operator || !pbx.has_several_domains();
    let listed = pbx::list_extensions(pbx, hosts, &api.integrations.pbx_settings()).await;
    let listed = listed.map_err(|why| {
        refusal(BadChangeKind::Conflict.because(
            format!("the PBX did not list its extensions: {why}"),
            "correct that, or import the export of the PBX",
        ))
    })?;
    if shows_warnings {
        warnings.extend(listed.warnings);
    }
    // The caller id and the mailbox of an alias do not change its user.
    let fields = listed.names.into_iter().map(|(extension, name)| {
        let address = format!("{extension}@{domain}");
        let is_named = tenancy
            .catalogue
            .present(&address)
            .is_some_and(|owner| owner.address != address && !owner.name.is_empty());
        // What is no mail address is left out, because a refused row would keep all people from being stored.
        let email =
            listed.mail_addresses.get(&extension).and_then(|typed| catalogue::email("email", typed).ok());
        PersonFields {
            address,
            email: email.filter(|email| !email.is_empty() && !is_named),
            name: Some(name).filter(|name| !name.is_empty() && !is_named),
            ..PersonFields::default()
        }
    });
    let rows = numbered(fields);
    if has_ami
        && !rows.is_empty()
        && rows.iter().flat_map(|row| &row.fields).all(|fields| fields.name.is_none())
    {
        warnings.push("the PBX has sent no names; if its endpoints have a `callerid`, load Asterisk's module func_pjsip_endpoint".to_owned());
    }
    Ok(rows)
}

/// Returns the domain of the only entry with a control link that the rights cover.
fn only_linked_domain(entries: &IntegrationEntries, rights: &ConnectorRights) -> Result<String, Status> {
    let linked = entries.usable_pbxs().filter(|pbx| pbx.checked.has_control());
    let mut domains =
        linked.map(|pbx| &pbx.checked.settings.domain).filter(|domain| catalogue::covers(rights, domain));
    match (domains.next(), domains.next()) {
        (Some(domain), None) => Ok(domain.clone()),
        (None, _) => Err(no_control_link()),
        _ => Err(refusal(BadChangeKind::Invalid.because("several domains have a PBX", "name the domain"))),
    }
}

fn no_control_link() -> Status {
    refusal(BadChangeKind::Missing.because(
        "no PBX with a control link is set for the domain",
        "add `ami` or `event_socket` to its PBX, or import the export of the PBX",
    ))
}

fn numbered(fields: impl Iterator<Item = PersonFields>) -> Vec<ImportRow> {
    (1..)
        .zip(fields)
        .map(|(line, fields)| ImportRow {
            line,
            fields: Some(fields),
            is_extension: true,
            ..ImportRow::default()
        })
        .collect()
}
