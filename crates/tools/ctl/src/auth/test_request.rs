//! The requests that a manager would send for the script's accounts.

use proto::v1::{AuthoriseRequest, Proof};
use sip::digest::Algorithm;

use super::login::{Login, Qop};
use super::script::{Address, Script};

/// A request, and the login of its digest if it has one.
#[derive(Clone, Debug)]
pub struct TestRequest {
    pub fields: AuthoriseRequest,
    pub login: Option<Login>,
}

impl TestRequest {
    /// An allowed request of the account, still without a proof of its identity.
    pub fn by_account(script: &Script, method: &str) -> TestRequest {
        let account = &script.account;
        let presentity = match (method, &account.watches) {
            ("SUBSCRIBE", Some(watched)) => watched,
            _ => &account.uri,
        };
        TestRequest::new(&account.uri, method, presentity)
    }

    pub fn new(account: &Address, method: &str, presentity: &Address) -> TestRequest {
        let fields = AuthoriseRequest {
            account: account.to_string(),
            method: method.to_owned(),
            event: if method == "REGISTER" { "" } else { "presence" }.to_owned(),
            presentity: presentity.to_string(),
            realm: account.host.clone(),
            // A documentation address (RFC 5737).
            source: "192.0.2.10:5060".to_owned(),
            watcher: if method == "SUBSCRIBE" { account.to_string() } else { String::new() },
            ..AuthoriseRequest::default()
        };
        TestRequest { fields, login: None }
    }

    pub fn proven(mut self, proof: Proof) -> TestRequest {
        self.fields.set_proof(proof);
        if proof == Proof::Asserted {
            self.fields.asserted_identity = self.fields.account.clone();
        }
        self
    }

    /// Adds a digest with this password.
    pub fn with_password(self, account: &Address, password: &str, algorithm: Algorithm) -> TestRequest {
        let login = Login {
            username: account.user.clone(),
            realm: account.host.clone(),
            password: password.to_owned(),
            algorithm,
            qop: Qop::Auth,
            method: self.fields.method.clone(),
        };
        self.proven(Proof::Digest).with_login(login)
    }

    /// Adds a digest with the account's password.
    pub fn right(self, script: &Script, algorithm: Algorithm) -> TestRequest {
        self.with_password(&script.account.uri, &script.account.password, algorithm)
    }

    /// Changes the login of the digest.
    pub fn login(mut self, change: impl FnOnce(&mut Login)) -> TestRequest {
        let Some(mut login) = self.login.take() else { return self };
        change(&mut login);
        self.with_login(login)
    }

    pub fn with_fields(mut self, change: impl FnOnce(&mut AuthoriseRequest)) -> TestRequest {
        change(&mut self.fields);
        self
    }

    /// Uses the whole address as digest username, as some phones do.
    pub fn whole_address(self) -> TestRequest {
        let request = self.login(|login| login.username = format!("{}@{}", login.username, login.realm));
        request.with_fields(|fields| {
            let whole = fields.account.trim_start_matches("sip:").replace('@', "%40");
            fields.account = format!("sip:{whole}@{}", fields.realm);
        })
    }

    fn with_login(mut self, login: Login) -> TestRequest {
        self.fields.digest = Some(login.digest());
        self.login = Some(login);
        self
    }

    /// Returns a short description.
    pub fn describe(&self) -> String {
        let AuthoriseRequest { account, method, presentity, .. } = &self.fields;
        let short = |text: &str| super::super::table::cut(text, 40);
        let how = match (&self.login, self.fields.proof()) {
            (Some(login), _) => login.algorithm.as_str().to_owned(),
            (None, proof) => proof.as_str_name().to_owned(),
        };
        format!("{} {} {} ({how})", short(account), short(method), short(presentity))
    }
}
