//! Customers and people that come from the list of accounts.

use std::path::PathBuf;
use std::sync::Arc;

use example_billing::{Billing, Customers, Secrets, serve};
use test_kit::{Server, subscribe_across, until};
use tokio::net::TcpListener;

use crate::VEDETTE;

struct Provider {
    server: Server,
    config: PathBuf,
    accounts: PathBuf,
    _folder: tempfile::TempDir,
}

#[test]
fn a_skipped_domain_is_in_the_status_and_its_people_arrive_with_its_tenant() {
    let provider = Provider::start("", &account("zoe@new.test", "newcomer"));
    provider.until_status("the accounts of new.test are not served");
    assert_eq!(subscribe_across(provider.server.sip, "zoe@new.test", "zoe@new.test"), 404);

    provider.server.ctl(&["tenant", "add", "newcomer", "--domains", "new.test"]);

    until("the people of the tenant", || provider.has_person("zoe@new.test"));
    until("the end of the problem", || !provider.status().contains("are not served: add it"));
}

#[test]
fn the_accounts_add_a_separate_customer_once() {
    let provider = Provider::start("manager.customers_from_accounts = true\n", "");
    let (server, customer) = (&provider.server, account("zoe@new.test", "newcomer"));

    provider.write(&customer);

    until("the people of the customer", || provider.has_person("zoe@new.test"));
    until("the customer's phone", || subscribe_across(server.sip, "zoe@new.test", "zoe@new.test") == 200);
    assert_eq!(subscribe_across(server.sip, "zoe@new.test", "alice@vedette.test"), 403);
    assert!(server.ctl(&["audit"]).contains("tenant added"));

    server.ctl(&["tenant", "remove", "newcomer", "--with-people", "--yes"]);
    provider.until_status("new.test are not served: the domain or its tenant was removed");
    provider.write(&(customer + &account("yan@next.test", "next")));

    until("the next customer", || provider.has_person("yan@next.test"));
    assert!(!server.ctl(&["tenant", "list"]).contains("newcomer"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_account_that_is_not_reported_yet_counts_for_the_tenant_of_its_new_domain() {
    let customers = |accounts: &str| {
        Customers::parse(&with_alice(accounts).replace("[[account]]", "[[customer]]")).unwrap()
    };
    let billing = Arc::new(Billing::new(customers(""), Secrets::Given, 60));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(serve(listener, billing.clone()));
    let config = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let settings = "domains = [\"vedette.test\"]\nmanager.customers_from_accounts = true";
    std::fs::write(&config, format!("{settings}\nauth.billing = {url:?}\n")).unwrap();
    let server = VEDETTE.up(&["--managers", "1", "--config", config.path().to_str().unwrap()]);
    let has_person = |address| server.ctl(&["--json", "people", "list"]).contains(address);
    until("the first list", || has_person("alice@vedette.test"));
    let first = account("zoe@new.test", "newcomer");
    *billing.customers_mut() = customers(&first);
    billing.changed("sip:zoe@new.test");
    until("the first customer", || has_person("zoe@new.test"));

    let shared = account("a@shared.test", "newcomer") + &account("b@shared.test", "globex");
    *billing.customers_mut() = customers(&(first + &shared));
    billing.changed("sip:a@shared.test");

    let problem = "shared.test are not served: they name different tenants";
    until(problem, || server.ctl(&["--json", "status"]).contains(problem));
    assert!(!server.ctl(&["tenant", "list"]).contains("shared.test"));
}

#[test]
fn a_new_customer_costs_no_whole_list() {
    let provider = Provider::start("manager.customers_from_accounts = true\n", "");
    until("the first list", || provider.last_whole_list().is_some());
    let (first, second) = (account("zoe@new.test", "newcomer"), account("yan@next.test", "next"));
    provider.write(&first);
    until("the first customer", || provider.has_person("zoe@new.test"));
    let settled = provider.fresh_last_whole_list();

    provider.write(&(first + &second));

    until("the second customer", || provider.has_person("yan@next.test"));
    assert_eq!(provider.fresh_last_whole_list(), settled);
    let list = provider.server.ctl(&["tenant", "list"]);
    assert!(list.lines().any(|line| line.contains("next.test") && line.contains("billing")), "{list}");
}

#[test]
fn the_accounts_bring_back_no_customer_that_has_left_the_settings_without_people_or_usage() {
    let provider = Provider::start("manager.customers_from_accounts = true\n", "");
    let (server, customer) = (&provider.server, account("zoe@old.test", "old"));
    let without = std::fs::read_to_string(&provider.config).unwrap();
    let is_served = || server.ctl(&["tenant", "list"]).contains("old.test");
    provider.reload(&without.replace("\"vedette.test\"", "\"vedette.test\", \"old.test\""));
    until("the domain", is_served);
    provider.write(&account("yan@vedette.test", ""));
    until("a later command of the leader", || provider.has_person("yan@vedette.test"));
    provider.reload(&without);
    until("the removal", || !is_served());

    provider.write(&(customer + &account("yan@vedette.test", "")));

    provider.until_status("old.test are not served: the domain or its tenant was removed");
    assert!(!is_served());
}

#[test]
fn a_changed_account_hides_no_other_person_and_a_swap_moves_both() {
    let person = |user: &str, name: &str| {
        account(&format!("{user}@vedette.test"), "")
            + &format!("name = \"{name}\"\nperson_id = \"id-{}\"\n", &name[..3])
    };
    let provider = Provider::start("", &(person("101", "Zoe Quandt") + &person("102", "Yan Li")));
    let shown = |user: &str| provider.server.try_ctl(&["people", "show", user]).unwrap_or_default();
    until("the people", || shown("102").contains("Yan Li"));

    provider.write(&(person("101", "Zoe Stone") + &person("102", "Yan Li")));

    until("the new name", || shown("101").contains("Zoe Stone"));
    assert!(provider.has_person("102@vedette.test") && provider.has_person("alice@vedette.test"));

    provider.write(&(person("102", "Zoe Stone") + &person("101", "Yan Li")));

    until("the swap", || shown("101").contains("Yan Li") && shown("102").contains("Zoe Stone"));
}

impl Provider {
    fn start(settings: &str, accounts: &str) -> Provider {
        let folder = tempfile::tempdir().unwrap();
        let (config, file) = (folder.path().join("vedette.toml"), folder.path().join("accounts.toml"));
        std::fs::write(&file, with_alice(accounts)).unwrap();
        std::fs::write(
            &config,
            format!("domains = [\"vedette.test\"]\nauth.accounts = {file:?}\n{settings}"),
        )
        .unwrap();
        let server = VEDETTE.up(&["--managers", "1", "--config", config.to_str().unwrap()]);
        Provider { server, config, accounts: file, _folder: folder }
    }

    fn write(&self, accounts: &str) {
        std::fs::write(&self.accounts, with_alice(accounts)).unwrap();
    }

    fn reload(&self, settings: &str) {
        std::fs::write(&self.config, settings).unwrap();
        self.server.process.signal("HUP");
    }

    /// A hidden person is not listed.
    fn has_person(&self, address: &str) -> bool {
        self.server.ctl(&["--json", "people", "list"]).contains(address)
    }

    /// As JSON, because the table breaks long lines.
    fn status(&self) -> String {
        self.server.ctl(&["--json", "status"])
    }

    /// Returns the time of the last whole list, because a partial list does not report to the status.
    fn last_whole_list(&self) -> Option<serde_json::Value> {
        self.last_success("people")
    }

    /// The same from a status that was collected after this call began.
    fn fresh_last_whole_list(&self) -> Option<serde_json::Value> {
        let before = self.last_success("clock");
        until("the next status", || self.last_success("clock") != before);
        self.last_whole_list()
    }

    fn last_success(&self, kind: &str) -> Option<serde_json::Value> {
        let status: serde_json::Value = serde_json::from_str(&self.status()).unwrap();
        let work = status["work"].as_array()?.iter().find(|work| work["kind"] == kind)?;
        work["health"].get("last_success").cloned()
    }

    fn until_status(&self, text: &str) {
        until(text, || self.status().contains(text));
    }
}

fn with_alice(accounts: &str) -> String {
    account("alice@vedette.test", "") + accounts
}

fn account(address: &str, tenant: &str) -> String {
    let user = address.split('@').next().unwrap();
    format!("[[account]]\nuri = \"sip:{address}\"\npassword = \"{user}pw\"\ntenant = \"{tenant}\"\n")
}
