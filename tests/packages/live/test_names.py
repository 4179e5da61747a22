"""Only tables of names are requested for ServiceAccounts and ConfigMaps, and no failure to get them is an error."""

import pytest

from kschedctl.objects.references import HelmOwner, ObjectNames
from tests.support.live.server import Reply, items, take

PATH = "/api/v1/namespaces/default/{}"


def table(*names, **metadata):
    return Reply(200, {"kind": "Table", "metadata": metadata, "rows": [{"cells": [name, 0, "1d"]} for name in names]})


def names(snapshot):
    return {obj.namespace: obj.names for obj in snapshot.objects if isinstance(obj, ObjectNames)}


def test_names_are_listed_without_objects(admin, server):
    server.always(PATH.format("serviceaccounts"), table("default"))
    server.always(PATH.format("configmaps"), table("web"))
    assert names(take(admin)) == {"default": ("ConfigMap/kube-root-ca.crt", "ConfigMap/web", "ServiceAccount/default")}
    for seen in server.seen:
        assert "secrets" not in seen.path
        if seen.path.endswith(("/configmaps", "/serviceaccounts")):
            assert seen.query["includeObject"] == ("Metadata" if "labelSelector" in seen.query else "None")
            assert seen.headers["accept"] == "application/json;as=Table;v=v1;g=meta.k8s.io"


def test_list_beyond_the_limit_is_dropped_whole(admin, server):
    server.always(PATH.format("configmaps"), table("kube-root-ca.crt", **{"continue": "next"}))
    assert names(take(admin)) == {}


@pytest.mark.parametrize("reply", [Reply(403, {}), Reply(406, {}), items("ConfigMap"), Reply(200, {"rows": 1})])
def test_first_failure_ends_a_kind_and_weakens_nothing(admin, server, reply):
    server.always(PATH.format("configmaps"), reply)
    server.always(PATH.format("serviceaccounts"), table("default"))
    snapshot = take(admin, namespace="default")
    assert names(snapshot) == {"default": ("ServiceAccount/default",)}
    assert [gap.weakens for gap in snapshot.header.missing if gap.resource == "configmaps"] == [""]
    assert sum(seen.path.endswith("/configmaps") for seen in server.seen) == 1


@pytest.mark.parametrize(
    ("labeled", "expected"),
    [(table("a"), {"ConfigMap/a": True, "ConfigMap/b": False}), (Reply(404, {}), {})],
)
def test_second_table_shows_what_helm_manages(admin, server, labeled, expected):
    server.plan(PATH.format("configmaps"), table("a", "b"), labeled)

    assert [obj.managed_by_helm for obj in take(admin).objects if isinstance(obj, ObjectNames)] == [expected]


def test_only_the_release_is_kept_of_the_metadata(admin, server):
    annotations = {
        "meta.helm.sh/release-name": "api",
        "meta.helm.sh/release-namespace": "shop",
        "helm.sh/resource-policy": "keep",
        "kubectl.kubernetes.io/last-applied-configuration": "hunter2",
    }
    row = {"cells": ["a"], "object": {"metadata": {"annotations": annotations}}}
    server.plan(PATH.format("configmaps"), table("a", "b"), Reply(200, {"metadata": {}, "rows": [row]}))

    (record,) = (obj for obj in take(admin).objects if isinstance(obj, ObjectNames))
    assert record.helm_owners == {"ConfigMap/a": HelmOwner("api", "shop", is_kept=True)}
    assert "hunter2" not in repr(record)
