//! One company through the exports of two systems, with the erasures and renumberings that a manager runs for an import.

use serde_json::{Value, json};

use crate::manager::Setup;
use crate::server::{Api, TENANT, until};

const FREEPBX: &str = "extension,name,tech,secret,voicemail_email,vedette_role
101,Anna,pjsip,pw1,anna@mail.test,administrator
102,Ben Cole,pjsip,pw2,,
103,Cy Dunn,pjsip,pw3,cy@mail.test,reception
";
const ENTRA: &str = "userPrincipalName,displayName,id,ipPhone
anna@mail.test,Anna Berg,a1,101
ben@mail.test,Ben Cole,b2,102
cy@mail.test,Cy Dunn,c3,103
";
const A_MONTH_LATER: &str = "userPrincipalName,displayName,id,ipPhone
roth@mail.test,Anna Roth,a1,102
ben@mail.test,Ben Cole,b2,101
eva@mail.test,Eva Falk,e5,103
";

#[tokio::test(flavor = "multi_thread")]
async fn a_leaver_a_newcomer_and_a_swap_double_no_person_and_pass_no_role_on() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", FREEPBX).await;
    let with_former_voicemail = FREEPBX.replace("Anna", "Nina");
    assert_eq!(import(&api, "preview=true", &with_former_voicemail).await["waiting"], 1);
    import(&api, "", ENTRA).await;

    let preview = import(&api, "preview=true", A_MONTH_LATER).await;
    // The numbers are those of the PBX, so Entra changes them only on request.
    import(&api, "same=2,3&replace=4", A_MONTH_LATER).await;

    assert_eq!([&preview["changed"], &preview["waiting"], &preview["added"]], [1, 0, 1]);
    let found: Value =
        api.http.get(api.url("/v1/people")).bearer_auth(TENANT).send().await.unwrap().json().await.unwrap();
    let people = found["people"].as_array().unwrap().iter();
    assert_eq!(
        people.map(|person| json!([person["address"], person["name"], person["role"]])).collect::<Value>(),
        json!([
            ["102@vedette.test", "Anna Roth", "administrator"],
            ["101@vedette.test", "Ben Cole", "user"],
            ["103@vedette.test", "Eva Falk", "user"],
        ])
    );
}

#[tokio::test]
async fn the_preview_of_too_many_people_warns_of_the_limit() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.operate(http_client::Method::PATCH, "/v1/tenants/vedette.test", json!({ "max_people": 1 })).await;

    let preview = import(&api, "preview=true", ENTRA).await;

    assert!(preview["warnings"].to_string().contains("will be refused"), "{preview}");
}

/// Repeats an import that is interrupted, as its answer advises.
async fn import(api: &Api, query: &str, file: &str) -> Value {
    let mut imported = Value::Null;
    until("the import is complete", async || {
        let request = api.http.post(api.url(&format!("/v1/people/import?{query}"))).bearer_auth(TENANT);
        let answer = request.body(file.to_owned()).send().await.unwrap();
        let is_complete = answer.status().is_success();
        imported = answer.json().await.unwrap();
        is_complete
    })
    .await;
    imported
}
