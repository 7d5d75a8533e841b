//! The people of the office: their names, tenants and lamps, and the accounts and settings that a server needs for them.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::SocketAddr;
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, ensure};

use crate::job::{PhoneId, SubscriptionId};
use crate::modes::MAX_OWN_SOCKETS;
use crate::options::{self, Options};
use crate::phones::{Package, Password, User};
use crate::runner::Runner;

/// Users are numbered from 0, and consecutive users form a tenant with a domain of its own.
#[derive(Clone, Debug, clap::Args)]
pub struct Staff {
    /// Users, each with one phone
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = options::count)]
    users: usize,
    /// The users of each tenant
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = options::count)]
    tenant_size: usize,
    /// The users of each tenant, if tenants differ in size
    #[arg(long, value_name = "N,...", value_parser = Tenants::parse, conflicts_with_all = ["users", "tenant_size"])]
    tenant_sizes: Option<Tenants>,
    /// The colleagues whose calls each phone watches
    #[arg(long, value_name = "N", default_value_t = 20)]
    lamps: usize,
    /// The phones that watch their lamps by one list instead of one subscription each
    #[arg(long, value_name = "PERCENT", default_value_t = 20, value_parser = options::percent)]
    list_percent: u8,
}

/// Tenants of different sizes.
#[derive(Clone, Debug)]
struct Tenants {
    /// For each tenant the number after its last user.
    ends: Vec<usize>,
}

/// The limits for each source address, and values that let one machine play all phones.
const LIMITS: [(&str, u32); 4] = [
    ("requests_per_second", 0),
    ("refusals_per_second", 0),
    ("subscriptions_per_source", 0),
    ("connections_per_source", 100_000),
];

/// The longest environment variable of Linux, in bytes.
const MAX_VARIABLE: usize = 128 * 1024;

impl Staff {
    pub fn check(&self) -> anyhow::Result<()> {
        let (lamps, size) = (self.lamps, self.largest_tenant());
        ensure!(
            lamps < size,
            "{lamps} lamps need more colleagues than a tenant of {size} has; lower --lamps"
        );
        Ok(())
    }

    pub fn users(&self) -> usize {
        self.tenant_sizes.as_ref().and_then(|tenants| tenants.ends.last().copied()).unwrap_or(self.users)
    }

    /// Returns how many sockets give each phone its own flow, as far as there are ports.
    pub fn sockets(&self, options: &Options) -> usize {
        let at_one_address = if options.tenant_addresses { self.largest_tenant() } else { self.users() };
        at_one_address.min(MAX_OWN_SOCKETS)
    }

    /// Adds the phones, and their subscriptions in the order of the phones.
    pub fn populate(&self, runner: &mut Runner<'_>) -> (Vec<PhoneId>, Vec<SubscriptionId>) {
        let users: Vec<_> = (0..self.users()).map(|number| self.user(runner, number)).collect();
        let phones: Vec<_> = users.iter().map(|user| runner.phones.add_phone(user)).collect();
        let mut subscriptions = Vec::new();
        for (number, user) in users.into_iter().enumerate() {
            let lamps: Vec<_> = self.colleagues(number).map(|colleague| phones[colleague]).collect();
            if self.uses_list(number) && !lamps.is_empty() {
                subscriptions.push(runner.phones.watch_list(user, Package::Dialog, &lamps));
            } else {
                subscriptions.extend(
                    lamps.iter().map(|lamp| runner.phones.watch(user.clone(), Package::Dialog, *lamp)),
                );
            }
        }
        (phones, subscriptions)
    }

    pub fn name(&self, user: usize, options: &Options) -> String {
        format!("{}u{user}", options.prefix)
    }

    pub fn domain(&self, user: usize, options: &Options) -> String {
        format!("t{}.{}", self.tenant(user).0, options.domain)
    }

    /// Returns the users that a phone watches: the next ones in its tenant. In a small last tenant these are all others.
    pub fn colleagues(&self, user: usize) -> impl Iterator<Item = usize> + use<> {
        let (_, tenant) = self.tenant(user);
        let (first, size) = (tenant.start, tenant.len());
        (1..=self.lamps.min(size - 1)).map(move |step| first + (user - first + step) % size)
    }

    /// Returns whether a phone uses a list. Such phones are spread evenly.
    pub fn uses_list(&self, user: usize) -> bool {
        let percent = usize::from(self.list_percent);
        user * percent % 100 < percent
    }

    /// Returns the subscriptions of each phone. `subscriptions` are those that [`Self::populate`] has returned.
    pub fn keys<'a>(&self, mut subscriptions: &'a [SubscriptionId]) -> Vec<&'a [SubscriptionId]> {
        let mut keys = Vec::new();
        for user in 0..self.users() {
            let lamps = self.colleagues(user).count();
            let (own, rest) = subscriptions.split_at(if self.uses_list(user) { lamps.min(1) } else { lamps });
            keys.push(own);
            subscriptions = rest;
        }
        keys
    }

    /// Writes the accounts, and the settings both as TOML and as environment variables. Replaces no file.
    pub fn write_setup(
        &self,
        folder: &Path,
        options: &Options,
        password: &Password,
        upstream: SocketAddr,
    ) -> anyhow::Result<()> {
        let domains: Vec<_> =
            self.tenants().map(|users| users.start).map(|user| self.domain(user, options)).collect();
        let account = |user| {
            let (name, domain) = (self.name(user, options), self.domain(user, options));
            // A JSON string is a TOML string too.
            let password = serde_json::Value::from(password.of(&name));
            format!("[[account]]\nuri = \"sip:{name}@{domain}\"\npassword = {password}\n")
        };
        let files = [
            ("accounts.toml", (0..self.users()).map(account).collect()),
            ("settings.toml", settings_as_toml(&domains, upstream)),
            ("settings.env", settings_as_variables(&domains, upstream)),
        ];
        if files[2].1.lines().any(|line| line.len() >= MAX_VARIABLE) {
            progress!("settings.env has too many tenants for the variables of Linux; use settings.toml");
        }
        let files = files.map(|(name, text)| (folder.join(name), text));
        for (path, _) in &files {
            ensure!(
                !path.exists(),
                "{} exists; remove it, or give --write-setup another folder",
                path.display()
            );
        }
        fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        files.iter().try_for_each(|(path, text)| {
            let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
            let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
            written.with_context(|| format!("cannot write {}", path.display()))
        })
    }

    fn user(&self, runner: &Runner<'_>, number: usize) -> User {
        let (name, domain) = (self.name(number, runner.options), self.domain(number, runner.options));
        if runner.options.tenant_addresses {
            runner.user_of_tenant(name, &domain, number, self.tenant(number).0)
        } else {
            runner.user_at(name, &domain, number)
        }
    }

    /// Returns the number of a user's tenant, and all its users.
    fn tenant(&self, user: usize) -> (usize, Range<usize>) {
        let Some(Tenants { ends }) = &self.tenant_sizes else {
            let first = user - user % self.tenant_size;
            return (user / self.tenant_size, first..self.users.min(first + self.tenant_size));
        };
        let number = ends.partition_point(|end| *end <= user);
        let first = number.checked_sub(1).map_or(0, |previous| ends[previous]);
        (number, first..ends[number])
    }

    /// Returns the users of each tenant.
    fn tenants(&self) -> impl Iterator<Item = Range<usize>> {
        std::iter::successors(Some(self.tenant(0).1), |users| {
            (users.end < self.users()).then(|| self.tenant(users.end).1)
        })
    }

    fn largest_tenant(&self) -> usize {
        self.tenants().map(|users| users.len()).max().unwrap_or_default()
    }
}

impl Tenants {
    fn parse(sizes: &str) -> Result<Tenants, String> {
        let mut ends = Vec::new();
        for size in sizes.split(',') {
            ends.push(ends.last().unwrap_or(&0) + options::count(size)?);
        }
        Ok(Tenants { ends })
    }
}

fn settings_as_toml(domains: &[String], upstream: SocketAddr) -> String {
    let limits: String = LIMITS.iter().map(|(name, value)| format!("{name} = {value}\n")).collect();
    let tenant = |domain| format!("\n[[tenants]]\nname = \"{domain}\"\ndomains = [\"{domain}\"]\n");
    let tenants: String = domains.iter().map(tenant).collect();
    format!(
        "domains = {domains:?}\n\n[dispatcher]\nupstream = \"sip:{upstream}\"\n\n[limits]\n{limits}{tenants}"
    )
}

/// Returns lines that a shell and systemd's `EnvironmentFile` can read.
fn settings_as_variables(domains: &[String], upstream: SocketAddr) -> String {
    let limit = |(name, value): &(&str, u32)| format!("VEDETTE_LIMITS__{}={value}\n", name.to_uppercase());
    let limits: String = LIMITS.iter().map(limit).collect();
    let tenants: Vec<_> =
        domains.iter().map(|domain| format!("{{name=\"{domain}\",domains=[\"{domain}\"]}}")).collect();
    let (domains, tenants) = (domains.join(","), tenants.join(","));
    format!(
        "VEDETTE_DISPATCHER__UPSTREAM='\"sip:{upstream}\"'\n{limits}VEDETTE_DOMAINS={domains}\nVEDETTE_TENANTS='[{tenants}]'\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAFF: Staff =
        Staff { users: 103, tenant_size: 50, tenant_sizes: None, lamps: 20, list_percent: 20 };

    #[test]
    fn each_user_of_a_full_tenant_is_watched_by_twenty_colleagues() {
        let mut watchers = [0; 103];

        (50..100).flat_map(|user| STAFF.colleagues(user)).for_each(|colleague| watchers[colleague] += 1);

        assert_eq!(watchers[..], [&[0; 50][..], &[20; 50], &[0; 3]].concat());
    }

    #[test]
    fn a_phone_of_a_small_last_tenant_watches_all_others() {
        assert_eq!(STAFF.colleagues(101).collect::<Vec<_>>(), [102, 100]);
    }

    #[test]
    fn in_tenants_of_different_sizes_a_phone_watches_only_its_colleagues() {
        let staff = Staff { tenant_sizes: Tenants::parse("30,3,1").ok(), ..STAFF };

        assert_eq!(staff.tenants().collect::<Vec<_>>(), [0..30, 30..33, 33..34]);
        assert_eq!(staff.colleagues(29).collect::<Vec<_>>(), Vec::from_iter(0..20));
        assert_eq!(staff.colleagues(32).collect::<Vec<_>>(), [30, 31]);
        assert_eq!(staff.colleagues(33).count(), 0);
    }

    #[test]
    fn the_stated_share_of_phones_uses_a_list() {
        for list_percent in [0, 20, 33, 100] {
            let staff = Staff { list_percent, ..STAFF };

            assert_eq!((0..100).filter(|user| staff.uses_list(*user)).count(), usize::from(list_percent));
        }
    }
}
