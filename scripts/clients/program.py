"""Uses the API through the client that run.sh generates. Arguments: the URL of the API, and the operator's token."""

import io
import sys
from datetime import UTC, datetime, timedelta
from typing import TypeVar

from vedette_client import AuthenticatedClient, models
from vedette_client.api.default import add_person, calendar, call_rules, change_person, people, person, set_calendar, set_call_rules
from vedette_client.types import File

ANNA = "anna@vedette.test"
Reply = TypeVar("Reply")


def expect(kind: type[Reply], reply: object) -> Reply:
    assert isinstance(reply, kind), f"expected {kind.__name__}, got {reply!r}"
    return reply


def check_people(client: AuthenticatedClient) -> None:
    missing = expect(models.Refusal, person.sync(ANNA, client=client))
    assert missing.code is models.ErrorCode.NOT_FOUND and missing.request_id, missing

    new = models.SetPerson(address=ANNA, name="Anna Berg", sip_password="s3cret-of-anna")
    expect(models.Person, add_person.sync(client=client, body=new))
    etag = person.sync_detailed(ANNA, client=client).headers["ETag"]
    promotion = models.SetPerson(role=models.PersonRole.RECEPTION)
    expect(models.Person, change_person.sync(ANNA, client=client, body=promotion, if_match=etag))
    stale = expect(models.Refusal, change_person.sync(ANNA, client=client, body=models.SetPerson(name="Lost"), if_match=etag))
    assert stale.code is models.ErrorCode.PRECONDITION_FAILED, stale

    [anna] = expect(models.People, people.sync(client=client, search="berg")).people
    assert (anna.name, anna.role, anna.state) == ("Anna Berg", models.PersonRole.RECEPTION, models.PersonState.PRESENT), anna


def check_call_rules(client: AuthenticatedClient) -> None:
    forwards = models.CallRulesDocumentForward()
    forwards["away"] = models.Forwarding(no_answer=[models.Forward(to="201", after=25)])
    rules = models.CallRulesDocument(time_zone="Europe/Vienna", forward=forwards, do_not_disturb=models.DoNotDisturb(ring_through=["100"]))
    expect(models.CallRulesDocument, set_call_rules.sync(ANNA, client=client, body=rules))

    stored = call_rules.sync(ANNA, client=client)
    assert stored == rules, stored


def check_calendars(client: AuthenticatedClient, api: str) -> None:
    begin = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    event = f"BEGIN:VEVENT\nUID:1\nDTSTART:{begin:%Y%m%dT%H%M%SZ}\nDURATION:PT1H\nSUMMARY:Board\nEND:VEVENT\n"
    file = File(io.BytesIO(f"BEGIN:VCALENDAR\n{event}END:VCALENDAR\n".encode()))
    expect(models.Calendar, set_calendar.sync(ANNA, client=client, body=file, shows_titles=True))
    stored = expect(models.Calendar, calendar.sync(ANNA, client=client))
    assert stored.busy and [(meeting.from_, meeting.title) for meeting in stored.busy] == [(begin, "Board")], stored

    # The URL leads to the server under test, so that no other host is contacted.
    stored = expect(models.Calendar, set_calendar.sync(ANNA, client=client, body=models.Calendar(url=f"{api}/anna.ics")))
    stored.do_not_disturb = True
    changed = expect(models.Calendar, set_calendar.sync(ANNA, client=client, body=stored))
    assert not changed.passed_over, changed
    stored = expect(models.Calendar, calendar.sync(ANNA, client=client))
    assert (stored.url, stored.do_not_disturb) == (f"{api}/anna.ics", True), stored


def main(api: str, token: str) -> None:
    with AuthenticatedClient(base_url=api, token=token, raise_on_unexpected_status=True, httpx_args={"trust_env": False}) as client:
        check_people(client)
        check_call_rules(client)
        check_calendars(client, api)
    print("the Python client has written and read a person, call rules and calendars")


if __name__ == "__main__":
    main(*sys.argv[1:])
