//! An accounts file that changes under a running adapter.

use std::time::Duration;

use auth_adapter::AccountSource;
use proto::v1::Decision;

use super::{Manager, next_change, subscribe};

const ALICE: &str = "[[account]]\nuri = \"sip:alice@vedette.test\"\npassword = \"alicepw\"\n";
const CAROL: &str = "[[account]]\nuri = \"sip:carol@vedette.test\"\npassword = \"carolpw\"\n";

#[tokio::test]
async fn blocked_and_added_customers_are_reported_at_once() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, ALICE).unwrap();
    let life = Duration::from_secs(3600);
    let manager = Manager::before(AccountSource::File { path: file.path().to_owned(), life }).await;
    let mut changes = manager.follow().await;
    assert_eq!(manager.ask(subscribe("alice")).await.unwrap().decision(), Decision::Verify);
    assert_eq!(manager.ask(subscribe("carol")).await.unwrap().decision(), Decision::Deny);

    std::fs::write(&file, format!("{ALICE}blocked = true\n{CAROL}")).unwrap();

    let next_change = next_change(&mut changes).await.unwrap();
    assert_eq!(next_change.accounts, ["sip:alice@vedette.test", "sip:carol@vedette.test"]);
    let blocked = manager.ask(subscribe("alice")).await.unwrap();
    assert_eq!((blocked.decision(), blocked.sip_reason.as_str()), (Decision::Deny, "Account Blocked"));
    assert_eq!(manager.ask(subscribe("carol")).await.unwrap().decision(), Decision::Verify);
}
