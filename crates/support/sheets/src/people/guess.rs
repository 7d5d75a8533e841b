//! Guesses the meanings of the columns in a list of people from their names.
//!
//! The main address is in the column that an accounts file would use, or else in the first of [`USER`], [`EXTENSION`], `address` and
//! `number`. An address book (Outlook, Entra) has none of these, and has a business phone instead.

use settings::Problem;

use super::TextColumn;
use crate::columns::{self, Columns};
use crate::holder::{self, HolderField};
use crate::meaning::ColumnMeaning;
use crate::table::{Names, Row};

pub const USER: [&str; 6] = ["uri", "sipuri", "sipaddress", "user", "sipuser", "username"];
pub const EXTENSION: [&str; 10] = [
    "extension",
    "extensionnumber",
    "ext",
    "extn",
    "phoneextension",
    "nebenstelle",
    "durchwahl",
    "dw",
    "ipphone",
    "workext",
];
/// Those of Issabel, Wazo and the User Manager of FreePBX. Beside another main address they are no aliases.
const EXPORTED_EXTENSION: [&str; 3] = ["userextension", "exten", "defaultextension"];
pub const PHONE: [&str; 14] = [
    "businessphone",
    "businessphones",
    "telephonenumber",
    "officephone",
    "workphone",
    "telefongeschäftlich",
    "phone",
    "phonenumber",
    "telephone",
    "telefon",
    "rufnummer",
    "telefonnummer",
    "téléphonebureau",
    "téléphoneprofessionnel",
];
const ALIASES: [&str; 12] = [
    "addresses",
    "furtheraddresses",
    "furthernumbers",
    "othernumbers",
    "numbers",
    "numberalias",
    "alias",
    "aliases",
    "directnumber",
    "directdial",
    "ddi",
    "weiterenummern",
];
/// Columns that only the export of a PBX has.
pub const OF_PBX: [&str; 12] = [
    "tech",
    "technology",
    "secret",
    "authid",
    "authpassword",
    "sipiaxpassword",
    "outboundcallerid",
    "outboundcid",
    "vmenable",
    "usercontext",
    "effectivecalleridname",
    "useruuid",
];
/// Columns that only the export of an address book has.
const OF_ADDRESS_BOOK: [&str; 2] = ["userprincipalname", "emaildisplayname"];

/// Returns whether a file is the export of a PBX or of an address book.
pub fn is_export(names: &Names) -> bool {
    names.has(&OF_PBX) || names.has(&OF_ADDRESS_BOOK)
}

/// Returns the columns that are read. Of several columns with one meaning the preferred column comes first.
pub fn meanings(
    row: &Row,
    names: &Names,
    texts: &[TextColumn],
) -> Result<Vec<(usize, ColumnMeaning)>, Problem> {
    // The `user` and the `password` of FreePBX are for logging in to a shared device.
    let has_device_login = names.has(&["extension"]) && names.has(&["tech"]) && !names.has(&["secret"]);
    let of_accounts = if has_device_login { None } else { Columns::of(row)? };
    let is_foreign = is_export(names) || columns::has_portal_login(names);
    let user = names.first(&USER).filter(|_| !is_foreign);
    let other_names = [&EXTENSION[..], &["address", "number", "nummer"], &EXPORTED_EXTENSION, &USER].concat();
    let main =
        of_accounts.as_ref().map(|columns| columns.user).or(user).or_else(|| names.first(&other_names));

    let mut meanings = holder::meanings_of_people(names);
    let mut add =
        |column: Option<usize>, meaning: ColumnMeaning| meanings.extend(column.map(|at| (at, meaning)));
    if let Some(main) = main {
        add(Some(main), ColumnMeaning::Extension);
        let keys = match of_accounts {
            Some(columns) => columns.others,
            None => columns::others(names, main, true)?,
        };
        let has_secret = matches!(keys.first(), Some((_, "password" | "ha1"))) && !has_device_login;
        for (at, key) in keys {
            match key {
                "blocked" | "disabled" => add(Some(at), ColumnMeaning::Blocked),
                "enabled" => add(Some(at), ColumnMeaning::Enabled),
                _ if !has_secret => {}
                // Beside a column that names SIP, a bare `password` is for something else.
                "password" if names.name(at) == "password" => {
                    add(names.first(&["sippassword", "sipsecret", "password"]), ColumnMeaning::SipPassword);
                }
                "password" => add(Some(at), ColumnMeaning::SipPassword),
                "ha1" => add(Some(at), ColumnMeaning::Ha1),
                "login" => add(Some(at), ColumnMeaning::Login),
                "publishes_for_domain" => add(Some(at), ColumnMeaning::PublishesForDomain),
                _ => {}
            }
        }
    } else {
        add(names.first(&PHONE), ColumnMeaning::Phone);
        add(names.first(&["enabled"]), ColumnMeaning::AccountEnabled);
        add(names.first(&["disabled", "suspended"]), ColumnMeaning::AccountDisabled);
    }

    let mut aliases = names.each(&ALIASES);
    // The `DID` of 3CX has patterns of the routes to an extension.
    if !is_foreign {
        aliases.extend(names.each(&[&EXTENSION[..], &["did"]].concat()));
    }
    for at in aliases.into_iter().filter(|at| Some(*at) != main) {
        add(Some(at), ColumnMeaning::Aliases);
    }

    // A PBX has roles of its own.
    if names.has(&["vedetterole"]) {
        add(names.first(&["vedetterole"]), ColumnMeaning::Role);
    } else if !is_foreign {
        let is_own = main.is_some_and(|at| ["address", "uri", "user"].contains(&names.name(at)));
        add(
            names.first(&["role", "rolle"]),
            if is_own { ColumnMeaning::Role } else { ColumnMeaning::LimitedRole },
        );
    }

    // Entra's template has `Block sign in (Yes/No) [accountEnabled] Required`, where the name in brackets says the opposite.
    let whole_names = Names::of(row);
    let disabled =
        ["blockcredential", "blocksignin", "accountdisabled", "blocksigninyesnoaccountenabledrequired"];
    add(whole_names.first(&disabled), ColumnMeaning::AccountDisabled);
    add(whole_names.first(&["accountenabled", "statusreadonly"]), ColumnMeaning::AccountEnabled);
    add(
        names.first(&["usertype"]).filter(|_| main.is_none() || names.has(&["userprincipalname"])),
        ColumnMeaning::UserType,
    );

    add(names.only(&["domain", "domain_name"])?, ColumnMeaning::Domain);
    add(names.first(&["usercontext"]), ColumnMeaning::Context);
    // The fields that accounts have too are known by many names, which `holder` reads.
    for &(key, _) in texts.iter().filter(|(key, _)| HolderField::ALL.iter().all(|field| field.key() != *key))
    {
        add(names.first(&[&key.replace('_', "")]), ColumnMeaning::Text(key));
    }
    Ok(meanings)
}
