//! Stores changes of main addresses.

use std::collections::BTreeSet;
use std::time::Duration;

use catalogue::BadChangeKind;
use placement::PresentityKey;
use presence_agent::api::{ChangeCatalogue, Write};
use proto::v1::Renumber;
use proto::v1::catalogue_change::Kind;
use subscription_manager::office::refusal;
use tonic::Status;

use crate::state::OfficeLink;

/// How long an answer waits for the documents, so that the client's next request usually finds them.
pub const MAX_WAIT: Duration = Duration::from_secs(2);

/// Stores the commands of a plan in their order.
pub async fn store(link: &OfficeLink, write: &Write, commands: Vec<Renumber>) -> Result<(), Status> {
    let lists = link.catalogue().all_lists().await?;
    let mut requests = Vec::new();
    for (number, command) in commands.into_iter().enumerate() {
        // A series outlasts the deadline of its beginning, so each command gets a deadline of its own.
        let part = Write { deadline: None, ..write.part(&format!("renumbering {number}")) };
        requests.push(request(&part, &lists, command)?);
    }
    for ChangeCatalogue { changes, audit, write } in requests {
        link.catalogue().change(write, changes, audit).await?;
    }

    Ok(())
}

/// Returns the request for a command. Refuses the address of a stored list, which the renumbering would erase.
pub fn request(
    write: &Write,
    lists: &BTreeSet<PresentityKey>,
    command: Renumber,
) -> Result<ChangeCatalogue, Status> {
    if let Some(change) = command.changes.iter().find(|change| lists.contains(change.to.as_str())) {
        return Err(refusal(
            BadChangeKind::Conflict
                .because(reasons::address_of_list(&change.to), reasons::other_extension_than_list()),
        ));
    }
    let audit = catalogue::renumbering_entries(&write.audit_entry(), &command);
    Ok(ChangeCatalogue {
        changes: vec![catalogue::change(Kind::Renumber(command))],
        audit,
        write: write.clone(),
    })
}
