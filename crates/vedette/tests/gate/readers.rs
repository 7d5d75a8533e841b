//! The list of readers, and the accounts and tokens that they have.
//!
//! All private things belong to alice@vedette.test, of the tenant `acme`. Her alias is 201@vedette.test.

use Reader::*;
use test_kit::Account;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reader {
    Owner,
    /// No rule matches this user.
    Colleague,
    /// A rule shows this user everything, and the location.
    Family,
    AvailabilityOnly,
    PolitelyBlocked,
    Blocked,
    /// The rule names an alias of this user.
    BlockedByNumber,
    /// A rule has the handling `confirm`.
    WaitsForOwner,
    /// Billing answers `PENDING`.
    WaitsForBilling,
    /// A user of the owner's domain to whom billing gives another tenant.
    OtherTenantInDomain,
    OtherTenant,
    /// Colleagues whose records have a role, which counts in their sessions.
    Receptionist,
    Administrator,
    /// A colleague whose account is removed while subscriptions, streams and a session are open.
    Removed,
    /// Has no credentials, and comes through a reverse proxy.
    Anonymous,
    /// Has no credentials, and runs on the machine of the server (`http.open_reads`).
    LocalProgram,
    OwnersToken,
    /// The stored tokens of [`Colleague`] and of [`AvailabilityOnly`] that see colleagues.
    ColleaguesToken,
    AvailabilityToken,
    TenantsToken,
    OtherTenantsToken,
    ReceptionToken,
    ScreenToken,
    PbxToken,
    ScimToken,
    UsageToken,
    OtherTenantsReception,
    /// The stored token of an administrator, which is revoked while streams and a session are open.
    RevokedToken,
    Operator,
    TenantsWebhook,
    OtherTenantsWebhook,
    /// The next readers use the owner's name at a PBX that vouches. This one sends from the address and port of the owner's phone, and
    /// cannot read the challenges that go there.
    ForgedSource,
    /// Has the address of the owner's phone and another port, as behind the same NAT.
    Neighbour,
    /// Shares the flow of an edge proxy, through which the owner has registered.
    BehindEdgeProxy,
    /// Has registered the owner's extension in another tenant, at a PBX that ignores the domain.
    SameExtensionElsewhere,
    /// Has registered with a digest that the PBX neither demanded nor read.
    MadeUpDigest,
    /// A connection over which the owner has not registered yet, or not since a failover.
    Unregistered,
    /// Standard error of the server.
    Log,
}

/// The readers that have an account, each with a password and with the token of a user.
pub const USERS: &[Reader] = &[
    Owner,
    Colleague,
    Family,
    AvailabilityOnly,
    PolitelyBlocked,
    Blocked,
    BlockedByNumber,
    WaitsForOwner,
    WaitsForBilling,
    OtherTenantInDomain,
    OtherTenant,
    Receptionist,
    Administrator,
    Removed,
];

/// The readers that send requests and have no account.
pub const PROGRAMS: &[Reader] = &[
    Anonymous,
    LocalProgram,
    OwnersToken,
    ColleaguesToken,
    AvailabilityToken,
    TenantsToken,
    OtherTenantsToken,
    ReceptionToken,
    ScreenToken,
    PbxToken,
    ScimToken,
    UsageToken,
    OtherTenantsReception,
    RevokedToken,
    Operator,
];

/// The readers whose tokens are stored, each with its role and scope.
pub const STORED_TOKENS: [(Reader, &str, &str); 10] = [
    (OwnersToken, "user", OWNER),
    (ColleaguesToken, "user", "colleague@vedette.test"),
    (AvailabilityToken, "user", "availabilityonly@vedette.test"),
    (ReceptionToken, "reception", "acme"),
    (ScreenToken, "screen", "acme"),
    (PbxToken, "pbx", "acme"),
    (ScimToken, "scim", "acme"),
    (UsageToken, "usage", ""),
    (OtherTenantsReception, "reception", "globex"),
    (RevokedToken, "administrator", "acme"),
];

/// The tokens that open only their own routes, and no page.
pub const WITHOUT_PAGES: &[Reader] = &[PbxToken, ScimToken, UsageToken];

pub const SEE_COLLEAGUES: &[Reader] = &[ColleaguesToken, AvailabilityToken];

pub const OWNER: &str = "alice@vedette.test";
pub const OWNERS_NUMBER: &str = "201@vedette.test";
/// The alias of [`BlockedByNumber`].
pub const BLOCKED_NUMBER: &str = "209@vedette.test";

impl Reader {
    pub fn account(self) -> Option<Account> {
        let account = Account::of(&format!("{self:?}").to_lowercase());
        match self {
            Owner => Some(Account { password: "marker-password".into(), ..Account::of("alice") }),
            OtherTenant => Some(Account { domain: "other.test", ..account }),
            _ => USERS.contains(&self).then_some(account),
        }
    }

    /// Returns the address under which the reader calls and subscribes.
    pub fn address(self) -> String {
        self.account().map_or("anonymous@anonymous.invalid".into(), |account| account.address())
    }

    /// Returns the value of `X-Forwarded-For`. Every client but one looks as if it came through a reverse proxy.
    pub fn forwarded_for(self) -> Option<&'static str> {
        (self != LocalProgram).then_some("192.0.2.7")
    }

    /// Returns the token of the settings; `Office::token` has the stored tokens too.
    pub fn token(self) -> Option<String> {
        let kind = if self == Operator { "marker-token" } else { "the-token" };
        (![Anonymous, LocalProgram].contains(&self)).then(|| format!("{kind}-of-{self:?}"))
    }
}

/// Returns the two users who watch the owner and leave a message. What they receive is not checked.
pub fn bystanders() -> [Account; 2] {
    ["marker-watcher", "sender"].map(Account::of)
}

/// Returns the accounts file, with or without the account of [`Removed`].
pub fn accounts_file(has_removed: bool) -> String {
    let entry = |account: &Account, tenant: &str, more: &str| {
        let (uri, password) = (account.address(), &account.password);
        format!(
            "[[account]]\nuri = \"sip:{uri}\"\npassword = \"{password}\"\ntenant = \"{tenant}\"\n{more}\n"
        )
    };
    // The list has the users of other tenants too, so that only their tenant stops them.
    let approved = USERS.iter().filter(|user| **user != WaitsForBilling).map(|user| user.address());
    let approved = approved.chain(bystanders().map(|account| account.address()));
    let approved: Vec<_> = approved.map(|address| format!("sip:{address}")).collect();
    let users = USERS.iter().filter(|user| has_removed || **user != Removed).map(|user| {
        let (tenant, more) = match user {
            Owner => {
                let approval = format!("approve = \"ask\"\nallowed = {approved:?}");
                ("acme", format!("addresses = [\"sip:{OWNERS_NUMBER}\"]\n{approval}"))
            }
            BlockedByNumber => ("acme", format!("addresses = [\"sip:{BLOCKED_NUMBER}\"]")),
            OtherTenant | OtherTenantInDomain => ("globex", String::new()),
            _ => ("acme", String::new()),
        };
        entry(&user.account().expect("a user has an account"), tenant, &more)
    });
    users.chain(bystanders().map(|account| entry(&account, "acme", ""))).collect()
}

/// Returns the settings `http.token` and `http.tokens`.
pub fn token_settings() -> String {
    let token = |reader: Reader| reader.token().expect("the reader has a token");
    let users = USERS.iter().map(|user| (*user, "user", format!("sip:{}", user.address())));
    let others = [(TenantsToken, "tenant", "acme".into()), (OtherTenantsToken, "tenant", "globex".into())];
    let entry = |(reader, key, value)| format!("{{ token = \"{}\", {key} = \"{value}\" }},\n", token(reader));
    let entries: String = users.chain(others).map(entry).collect();
    format!("token = \"{}\"\ntokens = [\n{entries}]\n", token(Operator))
}
