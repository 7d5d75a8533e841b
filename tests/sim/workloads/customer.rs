//! The life of a customer during the faults: it fills its limit of people, is suspended and resumed, and is removed with everything.
//!
//! Any manager plans each step on its own catalogue, which may be old, as a leader does that has not noticed its deposition.

use std::collections::BTreeSet;

use catalogue::{DomainUsage, Tenancy};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::api::{ApiRequest, ApiTicket, ChangeCatalogue, SetDocument, Write};
use presence_agent::driver::Input;
use proto::v1::catalogue_change::Kind;
use proto::v1::{Addresses, CatalogueChange, ConnectorRights, Person, SetTenantRequest, TenantStanding};

use crate::invariants::{Check, Rule};
use crate::names::STARTED_AT;
use crate::service::replica::Place;
use crate::world::World;

const NAME: &str = "acme";
const DOMAIN: &str = "acme.test";
const MAX_PEOPLE: u32 = 4;
/// More than the people, so that some documents belong to no person.
const ADDRESSES: usize = 8;
/// In ms. All other writes have passed their deadlines when the removal begins.
const WRITE_TIME: u64 = 3_500;
const WRITES_UNTIL: u64 = 10_000;
const REMOVAL_AT: u64 = 14_000;

/// What was committed after the last command.
#[derive(Default)]
pub struct Customer {
    standing: Option<TenantStanding>,
    people: usize,
    stored: BTreeSet<PresentityKey>,
    phones: u32,
    pub reached: BTreeSet<CustomerSituation>,
}

/// What the runs must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CustomerSituation {
    Full,
    Resumed,
    RemovedWithUsage,
}

impl CustomerSituation {
    pub const ALL: [CustomerSituation; 3] = [Self::Full, Self::Resumed, Self::RemovedWithUsage];
}

impl World {
    pub fn serve_customer(&mut self) {
        if self.now >= REMOVAL_AT && self.customer.standing.is_none() {
            return;
        }
        self.after(150, World::serve_customer);
        let node = self.any_member();
        let tenancy = self.managers[node].catalogue.clone();
        let mut commands = Vec::new();
        if let Some((tenant, domains)) = tenancy.removals().next() {
            match tenancy.people_to_remove(&domains) {
                Some(people) if people.is_empty() => {
                    commands.push(Tenancy::last_removal_step(tenant, &self.stored_of_customer()))
                }
                Some(people) => commands.push(
                    people
                        .into_iter()
                        .map(|(person, _)| catalogue::change(Kind::SetPerson(person)))
                        .collect(),
                ),
                None => {}
            }
        } else if self.now >= REMOVAL_AT {
            commands.extend(set_standing(&tenancy, TenantStanding::Removing));
        } else if self.now < WRITES_UNTIL {
            commands = self.use_service(&tenancy);
        }
        let place = Place { node, group: self.topology.group_of(&catalogue::catalogue_key()) };
        for changes in commands {
            let change = ChangeCatalogue { changes, audit: Vec::new(), write: self.write_of_customer() };
            self.send(place, 1, Input::Api(ApiTicket(u64::MAX), ApiRequest::ChangeCatalogue(change)));
        }
    }

    /// Checks what the last command of any group has changed about the customer.
    pub fn observe_customer(&mut self) {
        let catalogue = self.catalogue();
        let days = catalogue.usage(&(String::new()..="9999".to_owned()));
        let mut after = Customer {
            standing: catalogue.tenants().get(NAME).map(|tenant| tenant.standing()),
            people: catalogue.people().filter(|person| person.address.ends_with(DOMAIN)).count(),
            stored: self.stored_of_customer(),
            phones: days.flat_map(|day| day.tenants).map(|usage| usage.phones).sum(),
            reached: self.customer.reached.clone(),
        };
        let result = after.follow(&self.customer);
        self.customer = after;
        self.report_check(result);
    }

    pub fn check_customer_removed(&self) -> Check {
        match self.customer.standing {
            Some(standing) => Rule::TenantIsKept.broken("a removal has not ended", format!("{standing:?}")),
            None => Ok(()),
        }
    }

    fn use_service(&mut self, tenancy: &Tenancy) -> Vec<Vec<CatalogueChange>> {
        if tenancy.tenant_of(DOMAIN).is_none() || self.rng.percent(15) {
            let standing = self.pick(&[TenantStanding::Active, TenantStanding::Suspended]);
            return Vec::from_iter(set_standing(tenancy, standing));
        }
        let key = address(self.rng.index(ADDRESSES));
        let calendar = SetDocument {
            key: key.clone(),
            kind: DocumentKind::Calendar,
            document: "{}".into(),
            replaces: Position::default(),
            write: self.write_of_customer(),
        };
        self.ask_any(&key, ApiRequest::SetDocument(calendar));
        let counted =
            DomainUsage { domain: DOMAIN.to_owned(), phones: self.rng.index(100) as u32, subscriptions: 0 };
        let mut changes = tenancy.record_usage(&[counted], STARTED_AT + self.now);
        changes.push(catalogue::change(Kind::SetPerson(Person {
            id: 1,
            address: key.to_string(),
            ..Person::default()
        })));
        changes.into_iter().map(|change| vec![change]).collect()
    }

    fn stored_of_customer(&self) -> BTreeSet<PresentityKey> {
        let has_calendar = |key: &PresentityKey| {
            self.groups
                .iter()
                .any(|group| group.committed.shard().document(key, DocumentKind::Calendar).is_some())
        };
        (0..ADDRESSES).map(address).filter(has_calendar).collect()
    }

    fn write_of_customer(&self) -> Write {
        Write { deadline: Some(Timestamp(self.now + WRITE_TIME)), ..Write::internal() }
    }
}

impl Customer {
    fn follow(&mut self, before: &Customer) -> Check {
        let broken = |what| Rule::TenantIsKept.broken(what, NAME);
        if self.phones < before.phones {
            return broken("the usage has fallen");
        }
        match self.standing {
            Some(TenantStanding::Removing) => {}
            None if self.people > 0 || !self.stored.is_empty() => {
                return broken("a removal has left something");
            }
            None if self.phones > 0 => _ = self.reached.insert(CustomerSituation::RemovedWithUsage),
            None => {}
            Some(_) if self.people > MAX_PEOPLE as usize => return broken("the limit of people is exceeded"),
            Some(_) if self.people < before.people || !self.stored.is_superset(&before.stored) => {
                return broken("something is deleted without a removal");
            }
            Some(TenantStanding::Active) if before.standing == Some(TenantStanding::Suspended) => {
                self.reached.insert(CustomerSituation::Resumed);
            }
            Some(_) if self.people == MAX_PEOPLE as usize => _ = self.reached.insert(CustomerSituation::Full),
            Some(_) => {}
        }
        Ok(())
    }
}

/// Also adds the tenant, unless it is to be removed.
fn set_standing(tenancy: &Tenancy, standing: TenantStanding) -> Option<Vec<CatalogueChange>> {
    let request = SetTenantRequest {
        rights: Some(ConnectorRights { is_operator: true, domains: Vec::new() }),
        name: NAME.to_owned(),
        domains: (standing != TenantStanding::Removing)
            .then(|| Addresses { addresses: vec![DOMAIN.to_owned()] }),
        standing: Some(standing.into()),
        max_people: Some(MAX_PEOPLE),
        ..SetTenantRequest::default()
    };
    Some(vec![catalogue::change(tenancy.change_tenant(&request).ok()?)])
}

fn address(number: usize) -> PresentityKey {
    PresentityKey::restored(&format!("{number}@{DOMAIN}"))
}
