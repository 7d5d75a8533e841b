//! Tests the choice of managers and the results of calls.

use proto::v1::NodeStatus;
use reasons::ClauseCode;

use super::*;

fn managers(addresses: &[&str]) -> Result<ManagerClient, ApiStartError> {
    ManagerClient::new(
        &addresses.iter().map(|&address| address.to_owned()).collect::<Vec<_>>(),
        &InternalTls::plain(),
    )
}

fn order(managers: &ManagerClient) -> Vec<String> {
    managers.in_turn().iter().map(|manager| manager.address.clone()).collect()
}

#[tokio::test]
async fn managers_take_turns_and_one_that_failed_comes_last() {
    let managers = managers(&["a:1", "b:2", "c:3"]).unwrap();
    for manager in &managers.configured {
        manager.set_serving(true);
    }

    assert_eq!(order(&managers), ["a:1", "b:2", "c:3"]);
    assert_eq!(order(&managers), ["b:2", "c:3", "a:1"]);
    managers.configured[2].set_serving(false);
    assert_eq!(order(&managers), ["a:1", "b:2", "c:3"]);
}

#[tokio::test]
async fn a_leaving_manager_comes_after_those_that_stay_and_before_one_that_failed() {
    let managers = managers(&["failed:1", "leaving:1", "staying:1"]).unwrap();
    managers.configured[0].set_serving(false);
    for (manager, is_withdrawn) in managers.configured[1..].iter().zip([true, false]) {
        let groups = vec![proto::v1::GroupStatus { leader: 1, ..Default::default() }];
        manager.record(Ok(NodeStatus { groups, is_withdrawn, ..Default::default() }));
    }

    assert_eq!(order(&managers), ["staying:1", "leaving:1", "failed:1"]);
}

#[tokio::test]
async fn a_handover_and_a_failed_call_each_spoil_one_probe() {
    let managers = managers(&["a:1"]).unwrap();
    let manager = &managers.configured[0];
    let is_good = |leader| {
        let groups = vec![proto::v1::GroupStatus { leader, ..Default::default() }];
        manager.record(Ok(NodeStatus { groups, ..Default::default() })).1.problem.is_none()
    };

    assert_eq!([0, 1].map(is_good), [false, true]);
    Failures::default().record(manager, Status::unavailable("no leader"), true);
    assert_eq!([1, 1].map(is_good), [false, true]);
}

#[tokio::test]
async fn a_manager_with_leaders_does_not_serve_until_it_accepts_requests() {
    let managers = managers(&["a:1"]).unwrap();
    let serves = |refuses_requests| {
        let groups = vec![proto::v1::GroupStatus { leader: 1, ..Default::default() }];
        managers.configured[0].record(Ok(NodeStatus { groups, refuses_requests, ..Default::default() }));
        managers.any_serving()
    };

    assert_eq!([true, false, true].map(serves), [false, true, false]);
}

#[tokio::test]
async fn reported_members_are_used_and_each_manager_once() {
    let managers = managers(&["any:1"]).unwrap();
    let look = |answering: &[(&str, u64)], members: &[(&str, u64)]| {
        let known = managers.known.lock().clone();
        let members = members.iter().map(|(grpc, node)| proto::v1::Member {
            node: *node,
            grpc: (*grpc).into(),
            ..Default::default()
        });
        let members: Vec<_> = members.collect();
        let answers = known.iter().map(|manager| {
            let (_, node) = answering.iter().find(|(address, _)| *address == manager.address)?;
            let groups = vec![proto::v1::GroupStatus { leader: 1, ..Default::default() }];
            Some(NodeStatus { node: *node, groups, members: members.clone(), ..Default::default() })
        });
        managers.update_members(&known, &answers.collect::<Vec<_>>());
        let mut used = order(&managers);
        used.sort();
        used
    };
    let three = [("a:1", 1), ("b:1", 2), ("c:1", 3)];

    assert_eq!(look(&[("any:1", 2)], &three), ["any:1"]);
    assert_eq!(look(&[("any:1", 2), ("a:1", 1), ("b:1", 2)], &three), ["a:1", "b:1", "c:1"]);
    assert_eq!(look(&[("any:1", 2)], &three), ["a:1", "any:1", "c:1"], "b is reached by that name alone");
    assert_eq!(look(&[], &[]), ["a:1", "any:1", "b:1", "c:1"], "while the members are unknown");
    look(&[("b:1", 2)], &three[1..2]);
    assert_eq!(look(&[("b:1", 2)], &three[1..2]), ["any:1", "b:1"], "a and c have left");
}

#[tokio::test]
async fn a_member_can_be_called_before_its_first_probe() {
    let managers = managers(&["a:1"]).unwrap();
    let member = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = member.local_addr().unwrap().to_string();

    let is_called = tokio::select! {
        biased;
        connection = member.accept() => connection.is_ok(),
        _ = managers.at::<op::Promote>(&address, Default::default()) => false,
    };

    assert!(is_called);
}

#[tokio::test]
async fn the_advertised_address_of_a_manager_is_used() {
    let internal_tls = InternalTls::plain();
    let managers = ManagerClient::new(&["a:1".to_owned()], &internal_tls).unwrap();
    let member =
        proto::v1::Member { grpc: "a:1".into(), advertise: "10.0.0.7:1".into(), ..Default::default() };
    let groups = vec![proto::v1::GroupStatus { leader: 1, ..Default::default() }];

    managers.update_members(
        &managers.configured,
        &[Some(NodeStatus { members: vec![member], groups, ..Default::default() })],
    );

    assert_eq!(managers.internal_tls.advertised().of("a:1").as_deref(), Some("10.0.0.7:1"));
    assert_eq!(internal_tls.advertised().of("a:1"), None, "others learn that by themselves");
}

#[tokio::test]
async fn an_invalid_address_of_a_manager_is_refused_at_the_start() {
    for address in ["", "host", "host:", ":7101", "http://host:7101", "host:port", "ho st:1"] {
        assert!(matches!(managers(&[address]), Err(ApiStartError::BadManager(_))), "{address}");
    }
    assert!(managers(&["127.0.0.1:7101"]).is_ok());
    assert!(managers(&["[::1]:7101"]).is_ok());
    assert!(matches!(managers(&[]), Err(ApiStartError::NoManagers)));
}

#[tokio::test]
async fn only_an_unavailable_manager_leads_to_the_next() {
    let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
    let asked = AtomicUsize::new(0);

    let refused: Result<(), _> = managers
        .write(Write, &WriteStamp::new(log_clock(), &guest()), async |_| {
            asked.fetch_add(1, Ordering::Relaxed);
            Err(Status::invalid_argument("no such status"))
        })
        .await;
    assert_eq!((refused.unwrap_err().code(), asked.swap(0, Ordering::Relaxed)), (Code::InvalidArgument, 1));

    let unavailable: Result<(), _> = managers
        .write(Write, &WriteStamp::new(log_clock(), &guest()), async |_| {
            asked.fetch_add(1, Ordering::Relaxed);
            Err(Status::unavailable("no leader"))
        })
        .await;
    assert_eq!((unavailable.unwrap_err().code(), asked.into_inner()), (Code::Unavailable, 2));
}

#[tokio::test]
async fn a_manager_that_does_not_support_a_call_is_skipped_and_still_serves() {
    let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
    for manager in &managers.configured {
        manager.set_serving(true);
    }
    let asked = AtomicUsize::new(0);
    let known_by = async |last: usize| {
        asked.store(0, Ordering::Relaxed);
        let call = async |_| match asked.fetch_add(1, Ordering::Relaxed) {
            place if place == last => Ok(()),
            _ => Err(Status::unimplemented("an older build")),
        };
        managers.ask(managers.in_turn(), Read, call).await.map_err(|status| status.code())
    };

    assert_eq!(known_by(1).await, Ok(()));
    assert_eq!(known_by(2).await, Err(Code::Unimplemented));
    assert!(managers.configured.iter().all(|manager| manager.is_serving()));
}

#[tokio::test(start_paused = true)]
async fn only_a_read_is_repeated_after_a_timeout() {
    let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
    let asked = AtomicUsize::new(0);
    let slow_once = async |_| match asked.fetch_add(1, Ordering::Relaxed) {
        0 => std::future::pending().await,
        _ => Ok(()),
    };

    assert!(managers.ask(managers.in_turn(), Read, slow_once).await.is_ok());
    asked.store(0, Ordering::Relaxed);
    let unknown =
        managers.write(Write, &WriteStamp::new(log_clock(), &guest()), slow_once).await.unwrap_err();

    assert_eq!((unknown.code(), asked.into_inner()), (Code::DeadlineExceeded, 1));
}

fn broken_connection() -> Status {
    Status::from_error(std::io::Error::from(std::io::ErrorKind::ConnectionReset).into())
}

#[tokio::test(start_paused = true)]
async fn after_an_unknown_result_a_write_fails_only_as_unknown_and_after_its_deadline() {
    let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
    for first in [broken_connection, timed_out] {
        for second in [Code::Unavailable, Code::FailedPrecondition, Code::Unimplemented] {
            let (asked, began) = (AtomicUsize::new(0), Instant::now());
            let call = async |_| match asked.fetch_add(1, Ordering::Relaxed) {
                0 => Err::<(), _>(first()),
                _ => Err(Status::new(second, "")),
            };

            let code = managers
                .write(Write, &WriteStamp::new(log_clock(), &guest()), call)
                .await
                .unwrap_err()
                .code();

            assert_eq!((code, began.elapsed().as_secs()), (Code::DeadlineExceeded, 4), "{second:?}");
            assert_eq!(asked.into_inner(), 2);
        }
    }
}

#[test]
fn the_outage_of_very_many_managers_keeps_its_code() {
    let status = no_manager("manager.vedette.test:7000, ".repeat(100), "connection refused");

    assert!(rpc::error_and_hint(&status).0.has(ClauseCode::no_manager));
}

#[tokio::test]
async fn a_write_that_reached_no_manager_is_certainly_not_stored() {
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let managers = managers(&[&closed]).unwrap();
    *managers.clock.lock() = Some(log_clock());

    let refused =
        managers.perform::<op::Publish>(&guest(), proto::v1::PublishRequest::default()).await.unwrap_err();

    assert_eq!(refused.code(), Code::Unavailable);
    assert!(rpc::error_and_hint(&refused).0.has(ClauseCode::no_manager), "{refused}");
}

#[tokio::test]
async fn the_reason_of_a_manager_is_returned_in_its_own_words() {
    let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
    let asked = AtomicUsize::new(0);
    let call = async |_| match asked.fetch_add(1, Ordering::Relaxed) {
        0 => Err::<(), _>(Status::unavailable("billing does not answer")),
        _ => Err(broken_connection()),
    };

    assert_eq!(
        managers.ask(managers.in_turn(), Read, call).await.unwrap_err().message(),
        "billing does not answer"
    );
}

fn log_clock() -> LogClock {
    let groups = vec![proto::v1::GroupStatus { leader: 1, log_time: 1, ..Default::default() }];
    LogClock::of(&NodeStatus { groups, ..Default::default() }).unwrap()
}

fn guest() -> Caller {
    Caller::at(([127, 0, 0, 1], 1).into())
}
