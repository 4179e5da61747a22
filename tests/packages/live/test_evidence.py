"""A live read adds Events and scale subresources, and works without them."""

import pytest

from kschedctl.objects.events import CoreEvent
from kschedctl.objects.extensions import CustomResourceDefinition
from tests.support.dumps import DB, event, of_type
from tests.support.live.server import PODS, Reply, items, status, take

EVENTS = "/api/v1/events"


def test_events_are_listed_once_with_a_field_selector(admin, server):
    server.always(PODS, items("Pod", DB))
    server.always(EVENTS, items("Event", event("old"), event("new", time="2026-03-01T09:30:00Z"), {"count": "x"}))
    assert [kept.name for kept in of_type(CoreEvent, take(admin).objects)] == ["new"]
    (query,) = server.paths(EVENTS)
    assert "reason!=Pulled" in query["fieldSelector"].split(",")


@pytest.mark.parametrize("reply", [status(403, "Forbidden", "no"), status(400, "BadRequest", "no"), Reply(200, b"<")])
def test_unreadable_events_are_recorded_as_missing(admin, server, reply):
    server.always(EVENTS, reply)
    header = take(admin).header
    assert ([entry.resource for entry in header.missing if entry.weakens], header.notes) == (["events"], ())


def test_scale_subresources_of_owners_come_from_discovery(admin, server):
    def owned(name, api_version, kind):
        owner = {"apiVersion": api_version, "kind": kind, "name": "o", "controller": True}
        return DB | {"metadata": {"name": name, "ownerReferences": [owner]}}

    owners = [("example.com/v1", "Flock"), ("example.com/v1", "Herd"), ("gone.io/v1", "Gone"), ("../x", "Odd")]
    server.always(PODS, items("Pod", *(owned(f"p{i}", *owner) for i, owner in enumerate(owners))))
    names = {"flocks": "Flock", "flocks/scale": "Scale", "herds": "Herd", "herds/status": "Herd", "others": "Other"}
    server.always(
        "/apis/example.com/v1", Reply(200, {"resources": [{"name": n, "kind": k} for n, k in names.items()]})
    )
    definitions = of_type(CustomResourceDefinition, take(admin).objects)
    assert {crd.spec.names.kind: crd.has_scale for crd in definitions} == {"Flock": True, "Herd": False}
    assert not [seen.path for seen in server.seen if ".." in seen.path]
