//! Commands of the operator while the server runs: one line each, answered by one line.

use std::io::BufRead;
use std::sync::Arc;

use clap::ValueEnum;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::customers::Customer;
use super::faults::{Faults, Lie};
use super::service::Billing;

const HELP: &str = "block URI | unblock URI | approve WATCHER PRESENTITY | name URI NAME | password URI PASSWORD | calls | delay MS | rate N | fail on|off | lie NAME|off";

/// Performs a command. The answer starts with "error" on a failure.
pub fn perform(billing: &Billing, line: &str) -> String {
    let faults = billing.faults();
    let words: Vec<_> = line.split_whitespace().collect();
    let done = match words[..] {
        ["block", uri] => change(billing, uri, uri, |customer| customer.blocked = true),
        ["unblock", uri] => change(billing, uri, uri, |customer| customer.blocked = false),
        // The authorisation of the watcher changes.
        ["approve", watcher, presentity] => {
            change(billing, presentity, watcher, |customer| customer.approved.push(watcher.to_owned()))
        }
        ["name", uri, ref name @ ..] => change(billing, uri, uri, |customer| customer.name = name.join(" ")),
        ["password", uri, password] => set_password(billing, uri, password),
        ["calls"] => {
            let (questions, streams) = billing.calls();
            Ok(format!("{questions} questions, {streams} streams"))
        }
        ["delay", ms] => match ms.parse() {
            Ok(delay_ms) => be(billing, Faults { delay_ms, ..faults }),
            Err(_) => Err(format!("{ms} is no number of milliseconds")),
        },
        ["rate", rate] => match rate.parse() {
            Ok(rate) => be(billing, Faults { rate, ..faults }),
            Err(_) => Err(format!("{rate} is no number of answers in a second")),
        },
        ["fail", "on"] => be(billing, Faults { fail: true, ..faults }),
        ["fail", "off"] => be(billing, Faults { fail: false, ..faults }),
        ["lie", "off"] => be(billing, Faults { lie: None, ..faults }),
        ["lie", name] => match Lie::from_str(name, false) {
            Ok(lie) => be(billing, Faults { lie: Some(lie), ..faults }),
            Err(_) => Err(format!("there is no lie {name}")),
        },
        ["help"] => Ok(HELP.to_owned()),
        _ => Err(HELP.to_owned()),
    };
    done.unwrap_or_else(|why| format!("error: {why}"))
}

/// Changes a customer, and reports the account `told` as changed.
fn change(
    billing: &Billing,
    uri: &str,
    told: &str,
    change: impl FnOnce(&mut Customer),
) -> Result<String, String> {
    let mut customers = billing.customers_mut();
    change(customers.find_mut(uri).ok_or_else(|| format!("{uri} is no customer"))?);
    drop(customers);
    billing.changed(told);
    Ok("done".to_owned())
}

fn set_password(billing: &Billing, uri: &str, password: &str) -> Result<String, String> {
    let mut customers = billing.customers_mut();
    let customer = customers.find_mut(uri).ok_or_else(|| format!("{uri} is no customer"))?;
    password.clone_into(&mut customer.password);
    drop(customers);
    billing.changed_password(uri);
    Ok("done".to_owned())
}

fn be(billing: &Billing, faults: Faults) -> Result<String, String> {
    billing.set_faults(faults);
    Ok("done".to_owned())
}

pub fn from_standard_input(billing: &Billing) {
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        println!("{}", perform(billing, &line));
    }
}

/// `printf 'calls\n' | nc 127.0.0.1 7401`
pub async fn from_port(billing: Arc<Billing>, listener: TcpListener) {
    while let Ok((connection, _)) = listener.accept().await {
        let billing = billing.clone();
        tokio::spawn(async move {
            // The operator may disconnect within a line.
            let _ = converse(&billing, connection).await;
        });
    }
}

async fn converse(billing: &Billing, mut connection: TcpStream) -> std::io::Result<()> {
    let (reader, mut writer) = connection.split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        writer.write_all(format!("{}\n", perform(billing, &line)).as_bytes()).await?;
    }
    Ok(())
}
