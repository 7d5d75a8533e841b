//! Imports people from the rows of a file, from the accounts, or from a PBX. All rows are checked before the first one is stored.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use people::{BadChangeKind, ImportPlan, Served};
use placement::PresentityKey;
use presence_agent::api::{ApiReply, Write};
use presence_agent::shard::CommandRefusal;
use proto::v1::{self, ConnectorRights, ImportPiece, ImportRow, ImportSource, PersonFields};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status};

use super::{PeopleService, Pieces};
use crate::config::LinkLimits;
use crate::groups::api_link::{Api, ApiLink, failure, refused};
use crate::groups::catalogue_link::{new_id, refuse_lists};
use crate::refusals::refusal;
use crate::services::writes::time_left;

/// After 4 s without a sign of this manager the HTTP role reports an interruption. An import that went on then could undo later changes,
/// such as an erasure.
const MAX_PAUSE: Duration = Duration::from_millis(3_500);

pub async fn import(
    service: &PeopleService,
    write: Write,
    request: v1::ImportRequest,
) -> Result<Pieces<ImportPiece>, Status> {
    let link = &service.link;
    let api = link.api()?;
    let source = request.source();
    let rights = request.rights.unwrap_or_default();
    let turn = service.imports.clone().try_acquire_owned();
    let turn = turn.map_err(|_| {
        Status::resource_exhausted("this manager is busy with other imports; retry in a minute")
    })?;
    let served = link.catalogue().newest().await?;
    let mut warnings = Vec::new();
    // Every planned record names its revision in this catalogue. If that was read before the deadline, the import replaces no later write.
    if time_left(&write, api).is_some_and(|left| left.is_zero()) {
        return Err(failure(ApiReply::Refused(CommandRefusal::Late)));
    }
    let mut rows = match source {
        ImportSource::Rows => request.rows,
        ImportSource::Accounts => of_accounts(api, &served, &rights).await?,
        ImportSource::Pbx => of_pbx(api, &served, &rights, &request.domain, &mut warnings).await?,
    };
    if !api.has_accounts
        && source == ImportSource::Rows
        && rows.iter_mut().map(remove_account).filter(|had| *had).count() > 0
    {
        warnings.push("the passwords, logins, blocks and ids of the file are left out, because the accounts come from billing or a file here".to_owned());
    }
    let is_nameless = |row: &ImportRow| row.fields.as_ref().is_none_or(|fields| fields.name.is_none());
    if source == ImportSource::Pbx && !rows.is_empty() && rows.iter().all(is_nameless) {
        warnings.push("the PBX has sent no names; if its endpoints have a `callerid`, load Asterisk's module func_pjsip_endpoint".to_owned());
    }
    let has_accounts = api.has_accounts;
    let planned = served.clone();
    let plan = move || {
        people::Editor { served: &planned, rights: &rights, has_accounts }.plan(
            rows,
            source == ImportSource::Accounts,
            new_id,
        )
    };
    let mut plan = allocator::spawn_large(plan).await.map_err(|error| Status::internal(error.to_string()))?;
    if api.auth.is_some() && source != ImportSource::Accounts {
        skip_aliases(link, &api.limits(), &mut plan).await;
    }
    for (person, _) in
        plan.changes.iter_mut().filter(|(person, _)| !has_accounts && person.role() != v1::Role::User)
    {
        person.login_needs_account |=
            link.resolve(PresentityKey::restored(&person.address)).await?.is_account;
    }
    warnings.extend_from_slice(&plan.warnings);
    let added = || plan.changes.iter().filter(|(person, _)| person.revision == 0);
    api.check_room(&served, added().count())?;
    let lists = link.catalogue().stored_lists().await?;
    plan.changes.iter().try_for_each(|(person, _)| refuse_lists(&served, &lists, person))?;
    match added()
        .filter(|(person, _)| {
            api.has_accounts && person.account.as_ref().is_none_or(|account| account.ha1s.is_empty())
        })
        .count()
    {
        0 => {}
        count => warnings.push(format!(
            "{count} of the new people have no SIP password, which their phones need unless a PBX vouches for them"
        )),
    }

    // There is a piece for each command, so the queue is shorter than the rows.
    let (sender, pieces) = mpsc::unbounded_channel();
    let _ = sender.send(Ok(ImportPiece {
        rows: plan.rows,
        warnings,
        stored: 0,
        version: served.catalogue.version(),
    }));
    if !request.is_preview && plan.refused == 0 {
        let link = link.clone();
        tokio::spawn(async move {
            let _turn = turn;
            let all = plan.changes.len();
            let moved = plan.moves.len();
            let mut done = 0;
            let mut progress = |stored: usize, version| {
                done = stored;
                let _ =
                    sender.send(Ok(ImportPiece { stored: stored as u32, version, ..ImportPiece::default() }));
            };
            let mut checked_at = None;
            let mut is_awaited = || {
                !sender.is_closed()
                    && checked_at.replace(Instant::now()).is_none_or(|at| at.elapsed() < MAX_PAUSE)
            };
            let store = async {
                link.catalogue().store_people(plan.changes, &write, &mut progress, &mut is_awaited).await?;
                if plan.moves.is_empty() {
                    return Ok(());
                }
                let moves = link.catalogue().newest().await?.catalogue.with_addresses(plan.moves);
                link.catalogue()
                    .store_people(moves, &write, |_, version| progress(all, version), is_awaited)
                    .await
            };
            if let Err(status) = store.await {
                let done = done.min(all - moved);
                let error = format!("the import stopped after {done} of {all} people: {}", status.message());
                let _ = sender.send(Err(refused(
                    Code::FailedPrecondition,
                    error,
                    "import the same file again; stored rows stay as they are",
                )));
            }
        });
    }
    Ok(UnboundedReceiverStream::new(pieces).boxed())
}

/// Asks billing about the address of each new person, until billing fails or the time is over.
async fn skip_aliases(link: &ApiLink, limits: &LinkLimits, plan: &mut ImportPlan) {
    let added = plan.changes.iter().filter(|(person, _)| person.revision == 0);
    let added: Vec<_> = added.map(|(person, _)| PresentityKey::restored(&person.address)).collect();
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
        metrics::counter!(crate::metrics::FULL, "bound" => "import_asking").increment(1);
        plan.warnings.push(format!(
            "billing did not answer in time about {unasked} new addresses, so some may be aliases of other accounts"
        ));
    }
}

/// Returns whether the row had any field that belongs to the supplier. Its id of the person would differ from the supplier's, which
/// erases the person.
fn remove_account(row: &mut ImportRow) -> bool {
    let Some(fields) = &mut row.fields else { return false };
    let flags = [fields.is_blocked.take(), fields.publishes_for_domain.take()];
    let texts =
        [fields.sip_password.take(), fields.ha1.take(), fields.login.take(), fields.supplier_id.take()];
    texts.into_iter().flatten().any(|text| !text.is_empty()) || flags.contains(&Some(true))
}

async fn of_accounts(api: &Api, served: &Served, rights: &ConnectorRights) -> Result<Vec<ImportRow>, Status> {
    let no_list = |why: &str| refusal(BadChangeKind::Conflict.because(why, "import a file instead"));
    let auth =
        api.auth.as_ref().ok_or_else(|| no_list("this cluster has neither billing nor an accounts file"))?;
    let accounts = auth.accounts(api.limits().people).await?.ok_or_else(|| {
        no_list(
            "billing does not list its accounts (`AccountList`), or the auth-adapter is of an older release",
        )
    })?;
    let editor = api.editor(served, rights);
    let covered = accounts.iter().filter(|account| editor.address(&account.address).is_ok());
    Ok(numbered(covered.map(|account| editor.fields_of(account))))
}

async fn of_pbx(
    api: &Api,
    served: &Served,
    rights: &ConnectorRights,
    domain: &str,
    warnings: &mut Vec<String>,
) -> Result<Vec<ImportRow>, Status> {
    api.integrations.egress.check()?;
    let wanted = connectors::normalized(domain.trim());
    let is_meant =
        |domain: &String| people::covers(rights, domain) && (wanted.is_empty() || wanted == *domain);
    let entries = api.integrations.entries();
    let domains = entries.pbxs.iter().map(|(domain, _)| domain).filter(|domain| is_meant(domain));
    let pbxs = domains.filter_map(|domain| entries.pbx(domain));
    let pbx = match <[_; 1]>::try_from(pbxs.filter(|pbx| pbx.has_ami()).collect::<Vec<_>>()) {
        Ok([pbx]) => pbx,
        Err(none) if none.is_empty() => {
            return Err(refusal(BadChangeKind::Missing.because(
                "no PBX with AMI is set for the domain",
                "add `ami` to its PBX, or import the export of the PBX",
            )));
        }
        Err(_) => {
            return Err(refusal(
                BadChangeKind::Invalid.because("several domains have a PBX", "name the domain"),
            ));
        }
    };
    let domain = pbx.settings.domain.clone();
    let listed = pbx::list_extensions(pbx, &api.integrations.pbx_settings).await;
    let listed = listed.map_err(|why| {
        refusal(BadChangeKind::Conflict.because(
            format!("the PBX did not list its extensions: {why}"),
            "correct that, or import the export of the PBX",
        ))
    })?;
    warnings.extend(listed.warnings);
    // The caller id of an alias does not rename its user.
    let fields = listed.names.into_iter().map(|(extension, name)| {
        let address = format!("{extension}@{domain}");
        let is_named = served
            .catalogue
            .present(&address)
            .is_some_and(|owner| owner.address != address && !owner.name.is_empty());
        PersonFields {
            address,
            name: Some(name).filter(|name| !name.is_empty() && !is_named),
            ..PersonFields::default()
        }
    });
    Ok(numbered(fields))
}

fn numbered(fields: impl Iterator<Item = PersonFields>) -> Vec<ImportRow> {
    (1..)
        .zip(fields)
        .map(|(line, fields)| ImportRow { line, fields: Some(fields), problem: String::new() })
        .collect()
}
