//! Another manager takes over the subscriptions of an unreachable one: the dialog stays the same and its CSeq increases.

use super::harness::Harness;
use super::publish::{OPEN, publish};
use super::subscribe::{subscribe, value};

#[test]
fn another_manager_notifies_the_watchers_of_a_silent_one() {
    let mut harness = Harness::of_three();
    harness.comment("Node 2 receives the SUBSCRIBE and owns the subscription");
    harness.connect_phone_to(2);
    harness.phone(&subscribe(1, 600, "", ""));
    harness.commit();
    harness.phone_answers("200 OK");
    let local_tag = value(value(&harness.received, "From: ", '\r'), "tag=", ';').to_owned();

    harness.comment("Node 2 is paused. Node 1 answers a PUBLISH; the watcher is not notified yet");
    harness.pause(2);
    harness.connect_phone_to(1);
    harness.phone(&publish(1, 120, "", OPEN));
    harness.commit();

    harness.comment("Node 2 has not answered the leader for too long");
    harness.pass(1);
    harness
        .comment("The new owner notifies the watcher in the same dialog, with the CSeqs of the next epoch");
    harness.commit();
    harness.connect_phone_to(3);
    harness.phone_answers("200 OK");

    harness.comment("Node 2 resumes. It has no lease, applies the missed entries and sends nothing");
    harness.resume(2);

    harness.comment("A repeat of the PUBLISH at another node gets the first answer");
    harness.phone(&publish(1, 120, "", OPEN));
    harness.commit();

    harness.comment("A refresh at node 2 moves the subscription back");
    harness.connect_phone_to(2);
    harness.phone(&subscribe(2, 600, &local_tag, ""));
    harness.commit();
    harness.phone_answers("200 OK");
    harness.compare("takeover.ladder");
}
