//! The service `People` of a fake manager: it stores what it gets, and records each request with its actor.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use prost::Message;
use proto::v1::people_server::People;
use proto::v1::*;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

type Answer<T> = Result<Response<T>, Status>;
type Pieces<T> = BoxStream<'static, Result<T, Status>>;

/// The version of the roster after every change.
pub const VERSION: u64 = 7;

/// With this length the plan of 1,500 rows is larger than the 4 MiB that gRPC allows by default.
const DETAIL_BYTES: usize = 3_000;

#[derive(Clone, Default)]
pub struct FakeRoster {
    records: Arc<Mutex<Records>>,
    pub added_domains: watch::Sender<Vec<String>>,
}

#[derive(Default)]
pub struct Records {
    pub people: Vec<Person>,
    pub lists: Vec<String>,
    pub passes: Vec<Pass>,
    pub messages: Vec<KeptMessage>,
    /// The notes, and the actor of each other write with its method as `what`.
    pub audit: Vec<AuditEntry>,
    pub searches: Vec<FindPeopleRequest>,
    pub reached: Vec<u64>,
    /// The time that storing an import takes.
    pub import_time: Duration,
    pub import_breaks: bool,
}

impl FakeRoster {
    pub fn records(&self) -> MutexGuard<'_, Records> {
        self.records.lock().unwrap()
    }

    fn write<T>(&self, what: &str, request: Request<T>) -> T {
        let actor = request.metadata().get_bin("vedette-actor-bin").expect("a write has an actor");
        let actor = AuditEntry::decode(actor.to_bytes().unwrap()).unwrap();
        self.records().audit.push(AuditEntry { what: what.into(), ..actor });
        request.into_inner()
    }
}

pub fn person(address: &str, name: &str) -> Person {
    let (address, name) = (address.into(), name.into());
    Person {
        id: 1,
        address,
        name,
        department: "Sales".into(),
        email: "mail@example.com".into(),
        ..Person::default()
    }
}

fn key(address: &str) -> &str {
    address.trim_start_matches("sip:")
}

fn is_among(pass: &Pass, among: &FindPassesRequest) -> bool {
    pass.kind == among.kind && (among.address.is_empty() || among.address == pass.address)
}

#[tonic::async_trait]
impl People for FakeRoster {
    type ImportStream = Pieces<ImportPiece>;
    type FollowDomainsStream = Pieces<AddedDomains>;
    type AuditStream = Pieces<AuditPiece>;

    async fn find_people(&self, request: Request<FindPeopleRequest>) -> Answer<FoundPeople> {
        let (request, mut records) = (request.into_inner(), self.records());
        let is_asked =
            |person: &&Person| request.addresses.is_empty() || request.addresses.contains(&person.address);
        let found: Vec<_> = records.people.iter().filter(is_asked).cloned().collect();
        let page = found
            .iter()
            .skip(request.offset as usize)
            .take(request.limit as usize)
            .cloned()
            .map(people::shown)
            .collect();
        records.searches.push(request);
        Ok(Response::new(FoundPeople { people: page, count: found.len() as u32, ..Default::default() }))
    }

    async fn find_name(&self, _: Request<FindNameRequest>) -> Answer<FoundName> {
        Err(Status::with_details(
            tonic::Code::NotFound,
            "no person has the name",
            "did you mean Hidden?".into(),
        ))
    }

    async fn get_person(&self, request: Request<GetPersonRequest>) -> Answer<PersonDetails> {
        let records = self.records();
        let person = records.people.iter().find(|person| person.address == key(&request.get_ref().address));
        Ok(Response::new(PersonDetails {
            person: person.cloned().map(people::shown),
            phones: vec![Phone { contact: "sip:desk@192.0.2.5".into(), seconds_left: 60 }],
            messages: records.messages.iter().map(|message| message.encode_to_vec().into()).collect(),
            ..PersonDetails::default()
        }))
    }

    async fn set_person(&self, request: Request<SetPersonRequest>) -> Answer<PersonChanged> {
        let fields = self.write("SetPerson", request).fields.unwrap();
        let (person, mut records) = (person(&fields.address, fields.name()), self.records());
        records.people.retain(|other| other.address != person.address);
        records.people.push(person.clone());
        Ok(Response::new(PersonChanged {
            version: VERSION,
            person: Some(people::shown(person)),
            warning: String::new(),
        }))
    }

    async fn erase_person(&self, request: Request<GetPersonRequest>) -> Answer<PersonErased> {
        let address = key(&self.write("ErasePerson", request).address).to_owned();
        // The test ends the erasure.
        self.records()
            .people
            .iter_mut()
            .filter(|person| person.address == address)
            .for_each(|person| person.erasure = VERSION);
        Ok(Response::new(PersonErased {
            version: VERSION,
            address,
            has_account: true,
            ..PersonErased::default()
        }))
    }

    async fn import(&self, request: Request<ImportRequest>) -> Answer<Self::ImportStream> {
        let ImportRequest { rows, is_preview, .. } = self.write("Import", request);
        let planned = |row: ImportRow| {
            let fields = row.fields.unwrap_or_default();
            let action = if fields.name() == "Refused" { "refused" } else { "add" }.to_owned();
            PlannedRow {
                line: row.line,
                name: fields.name().into(),
                address: fields.address,
                action,
                detail: "d".repeat(DETAIL_BYTES),
                ..PlannedRow::default()
            }
        };
        let rows: Vec<_> = rows.into_iter().map(planned).collect();
        let stores = !is_preview && rows.iter().all(|row| row.action == "add");
        let (stored, records) = (rows.len() as u32, self.records());
        let (time, breaks) = (records.import_time, records.import_breaks);
        let end = stream::once(async move {
            tokio::time::sleep(time).await;
            match breaks {
                true => Err(Status::unavailable("no leader")),
                false => Ok(ImportPiece { stored, version: VERSION, ..ImportPiece::default() }),
            }
        });
        Ok(Response::new(
            stream::iter([Ok(ImportPiece { rows, ..ImportPiece::default() })])
                .chain(end.take(stores.into()))
                .boxed(),
        ))
    }

    async fn find_tenants(&self, _: Request<ConnectorRights>) -> Answer<FoundTenants> {
        let issuer = Some(Issuer {
            url: "https://id.example".into(),
            client_id: "vedette".into(),
            client_secret: "s3cret".into(),
        });
        let tenant = Tenant {
            name: "acme".into(),
            domains: self.added_domains.borrow().clone(),
            issuer,
            ..Tenant::default()
        };
        Ok(Response::new(FoundTenants {
            tenants: vec![ShownTenant { tenant: Some(tenant), ..ShownTenant::default() }],
        }))
    }

    async fn set_tenant(&self, request: Request<SetTenantRequest>) -> Answer<RosterChanged> {
        self.added_domains
            .send_replace(self.write("SetTenant", request).domains.unwrap_or_default().addresses);
        Ok(Response::new(RosterChanged { version: VERSION }))
    }

    async fn follow_domains(&self, _: Request<FollowDomainsRequest>) -> Answer<Self::FollowDomainsStream> {
        Ok(Response::new(
            WatchStream::new(self.added_domains.subscribe())
                .map(|domains| Ok(AddedDomains { domains, version: VERSION }))
                .boxed(),
        ))
    }

    async fn find_passes(&self, request: Request<FindPassesRequest>) -> Answer<FoundPasses> {
        let passes =
            self.records().passes.iter().filter(|pass| is_among(pass, request.get_ref())).cloned().collect();
        Ok(Response::new(FoundPasses { passes }))
    }

    async fn add_pass(&self, request: Request<AddPassRequest>) -> Answer<PassAdded> {
        let mut pass = self.write("AddPass", request).pass.unwrap();
        if pass.scope.contains('@') {
            pass.address = std::mem::take(&mut pass.scope);
        }
        self.records().passes.push(pass.clone());
        Ok(Response::new(PassAdded { version: VERSION, pass: Some(pass) }))
    }

    async fn remove_pass(&self, request: Request<RemovePassRequest>) -> Answer<PassRemoved> {
        let RemovePassRequest { among, id } = self.write("RemovePass", request);
        let (among, passes) = (among.unwrap(), &mut self.records().passes);
        let place = passes
            .iter()
            .position(|pass| is_among(pass, &among) && (pass.name == id || people::pass_id(pass) == id));
        let pass = passes.remove(place.ok_or_else(|| Status::not_found("there is no such pass"))?);
        Ok(Response::new(PassRemoved { version: VERSION, pass: Some(pass) }))
    }

    async fn identify(&self, request: Request<IdentifyRequest>) -> Answer<Holder> {
        let IdentifyRequest { kind, key } = request.into_inner();
        let pass = self.records().passes.iter().find(|pass| pass.kind == kind && pass.key == key).cloned();
        let Pass { name, role, scope, address, .. } =
            pass.ok_or_else(|| Status::unauthenticated("there is no such pass"))?;
        let domains = Vec::from_iter((!scope.is_empty()).then_some(scope));
        Ok(Response::new(Holder { name, role, domains, address, ..Holder::default() }))
    }

    async fn find_lists(&self, _: Request<ConnectorRights>) -> Answer<FoundLists> {
        Ok(Response::new(FoundLists { addresses: self.records().lists.clone() }))
    }

    async fn reach(&self, request: Request<RosterChanged>) -> Answer<RosterChanged> {
        self.records().reached.push(request.get_ref().version);
        Ok(Response::new(request.into_inner()))
    }

    async fn note(&self, request: Request<AuditEntry>) -> Answer<RosterChanged> {
        self.records().audit.push(request.into_inner());
        Ok(Response::new(RosterChanged { version: VERSION }))
    }

    async fn audit(&self, _: Request<AuditRequest>) -> Answer<Self::AuditStream> {
        let piece = |entry| {
            Ok(AuditPiece {
                lines: vec![AuditLine { entry: Some(entry), ..AuditLine::default() }],
                ..AuditPiece::default()
            })
        };
        let pieces: Vec<_> = self.records().audit.iter().rev().cloned().map(piece).collect();
        Ok(Response::new(
            stream::iter([Ok(AuditPiece { is_partial: true, ..Default::default() })])
                .chain(stream::iter(pieces))
                .boxed(),
        ))
    }
}
