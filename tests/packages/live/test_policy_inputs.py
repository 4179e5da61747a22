"""A live read requests only the parameters that a binding selects, and keeps full objects only for policies."""

import pytest

from tests.support.live.server import Reply, items, take
from tests.support.reference_cluster import policy

GROUP = "admissionregistration.k8s.io/v1"


def test_nothing_is_kept_without_policies(admin):
    snapshot = take(admin)
    assert (snapshot.full_objects, snapshot.header.policy_outcomes) == (None, None)


@pytest.mark.parametrize(
    ("kind", "status", "is_read"), [("Limit", 200, True), ("Limit", 403, False), ("Secret", 200, False)]
)
def test_parameters(admin, server, kind, status, is_read):
    rules, binding = policy("p", ["pods"], "true", paramKind={"apiVersion": "v1", "kind": kind})
    binding["spec"]["paramRef"] = {"name": "rules", "namespace": "shop"}
    for plural, obj in {"validatingadmissionpolicies": rules, "validatingadmissionpolicybindings": binding}.items():
        server.always(f"/apis/{GROUP}/{plural}", items(obj["kind"], obj, version=GROUP))
    server.always("/api/v1", Reply(200, {"resources": [{"name": f"{kind.lower()}s", "kind": kind}]}))
    path = f"/api/v1/namespaces/shop/{kind.lower()}s"
    server.always(path, Reply(status, {"metadata": {}, "items": [{"metadata": {"name": "rules"}}]}))
    full_objects = take(admin).full_objects
    assert (bool(full_objects.parameters), "p" in full_objects.listed_bindings) == (is_read, is_read)
    selectors = [query["fieldSelector"] for query in server.paths(path)]
    assert selectors == ([] if kind == "Secret" else ["metadata.name=rules"])
