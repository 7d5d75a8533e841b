//! `vedette ctl token`: the tokens that the directory stores. The token of `ctl` itself is in `token`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use http_api::json::{NewToken, StoredToken, StoredTokens, TokenRole};
use http_api::routes;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::Align::{Left, Whole};
use super::table::{Table, printable};
use super::view::{moment, or_dash};
use super::{names, seconds};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl token add lobby --role screen --scope acme.example --expires 90d > lobby.token
  vedette ctl token add crm --role user --scope anna --colleagues
  vedette ctl token revoke lobby

The tokens of the settings are not listed.")]
pub struct Args {
    #[command(subcommand)]
    step: Option<Step>,
}

#[derive(Debug, clap::Subcommand)]
enum Step {
    /// List the tokens, without their secrets
    List,
    /// Create a token and print its secret, which cannot be shown again
    #[command(visible_alias = "create")]
    Add {
        /// The name in the audit log
        name: String,
        /// What the token may do; a screen only reads, pbx is for a dialplan, scim lets an identity provider supply the people, and usage reads the figures for invoices
        #[arg(long, value_parser = PossibleValuesParser::new(TokenRole::NAMES).map(TokenRole::from))]
        role: TokenRole,
        /// A tenant or a domain, which is not needed if there is only one; the person of a user's token
        #[arg(long)]
        scope: Option<String>,
        /// Let a user's token also read the colleagues whom the user's phone sees
        #[arg(long)]
        colleagues: bool,
        /// Let a screen show the notes of people, such as "Ill until Friday"
        #[arg(long)]
        notes: bool,
        /// The lifetime, such as 90d [default: no end]
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        expires: Option<u64>,
        /// The end, such as 2027-03-01; a date includes its day
        #[arg(long, visible_alias = "until", value_name = "TIME", conflicts_with = "expires")]
        ends: Option<String>,
    },
    /// Revoke a token, at all servers at once
    #[command(visible_aliases = ["remove", "delete"])]
    Revoke {
        /// Its name or its id
        name: String,
    },
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    match args.step.unwrap_or(Step::List) {
        Step::List => out.answer(&client.call(routes::TOKENS).await?, list),
        Step::Add { expires: Some(0), .. } => Err(Failure::Usage(
            "`--expires 0` leaves the token no time: write a duration such as 90d, \
             or leave it out for no end"
                .to_owned(),
        )),
        Step::Add { name, role, scope, colleagues, notes, expires, ends } => {
            let scope = match (&role, scope) {
                (TokenRole::User, Some(person)) => names::address(client, person).await?,
                (_, Some(scope)) => scope,
                (TokenRole::User | TokenRole::Operator | TokenRole::Usage, None) => String::new(),
                (_, None) => match &client.call(routes::TENANTS).await?.tenants[..] {
                    [only] => only.name.clone(),
                    _ => String::new(),
                },
            };
            let token = client
                .call(routes::ADD_TOKEN.body(&NewToken {
                    name,
                    role,
                    scope,
                    colleagues,
                    notes,
                    ends,
                    expires: expires.unwrap_or(0),
                }))
                .await?;
            crate::warn(&token.warning);
            if !out.as_json {
                // Standard output has only the secret, for a file or a variable.
                eprintln!("{}", printable(&made(&token)));
            }
            out.answer(&token, |token| token.token.clone())
        }
        Step::Revoke { name } => match client.call(routes::REVOKE_TOKEN.at([&name])).await {
            Ok(token) => {
                crate::warn(&token.warning);
                out.answer(&token, |token| format!("revoked {}", printable(&token.name)))
            }
            Err(Failure::Refused { status: 404, mut refusal }) => {
                let all = client.call(routes::TOKENS).await?.tokens;
                refusal.hint =
                    names::did_you_mean(&name, all.iter().map(|token| &*token.name), &refusal.hint);
                Err(Failure::Refused { status: 404, refusal })
            }
            Err(failure) => Err(failure),
        },
    }
}

/// Returns the scope, with the colleagues or the notes if the token sees them.
fn reach(token: &StoredToken) -> String {
    if token.notes {
        return format!("{}, sees notes", token.scope);
    }
    if token.colleagues { format!("{}, sees colleagues", token.scope) } else { token.scope.clone() }
}

fn made(token @ StoredToken { name, role, scope, ends, .. }: &StoredToken) -> String {
    let scope = if scope.is_empty() { String::new() } else { format!(" of {}", reach(token)) };
    let ends = ends.as_deref().map_or("without an end".to_owned(), |ends| format!("until {}", moment(ends)));
    format!("made the token {name}: {role}{scope}, {ends}. Its secret is shown only this once.")
}

pub fn list(StoredTokens { tokens }: &StoredTokens) -> String {
    if tokens.is_empty() {
        return "no stored tokens".to_owned();
    }
    let mut table = Table::new([
        ("ID", Whole),
        ("NAME", Left),
        ("ROLE", Whole),
        ("SCOPE", Left),
        ("ENDS", Whole),
        ("MADE BY", Left),
    ]);
    for token in tokens {
        let StoredToken { id, name, role, created_by, ends, .. } = token.clone();
        table.row([
            id,
            name,
            role.into(),
            or_dash(reach(token)),
            or_dash(ends.as_deref().map(moment).unwrap_or_default()),
            created_by,
        ]);
    }
    table.render()
}
