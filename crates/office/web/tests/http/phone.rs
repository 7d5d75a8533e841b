//! SIP requests that reach a manager as those of a trusted peer do through a dispatcher.

use std::assert_matches;

use test_kit::{Phone, SipRequest};

use crate::manager::TestManager;

impl TestManager {
    /// Subscribes bob to alice for 600 s.
    pub async fn subscribe_bob(&self) {
        self.send_sip("SUBSCRIBE", "bob", "Event: presence\r\nExpires: 600\r\n", b"").await;
    }

    /// Sends a request of a user about alice, and waits until it is accepted. The phone then accepts every NOTIFY.
    pub async fn send_sip(&self, method: &str, user: &str, headers: &str, body: &[u8]) {
        let phone = Phone::over_tcp("peer", self.sip).with_account(None);
        let phone = phone.accepting(|request| request.method_text() == "NOTIFY");
        let own = phone.address();
        let request = SipRequest {
            method: method.into(),
            uri: "sip:alice@vedette.test".into(),
            from: format!("<sip:{user}@vedette.test>;tag={}", own.port()),
            to: "<sip:alice@vedette.test>".into(),
            call_id: format!("{method}-of-{user}"),
            headers: format!(
                "Record-Route: <sip:{own};transport=tcp;lr>\r\nContact: <sip:{user}@{own};transport=tcp>\r\n\
                 P-Asserted-Identity: <sip:{user}@vedette.test>\r\n{headers}"
            ),
            body: body.into(),
        };
        // The phone blocks its thread, and the manager may need the test's thread to answer.
        let sending = tokio::task::spawn_blocking(move || (phone.request(&request), phone));
        let (response, phone) = sending.await.unwrap();
        assert_matches!(response.status(), Some(200..300), "{method}: {}", response.reason());
        // The task keeps the phone until the end of the test.
        tokio::spawn(async move {
            let _phone = phone;
            std::future::pending::<()>().await;
        });
    }
}
