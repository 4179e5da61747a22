"""A row of `--pod-templates` cannot pass by finding nothing, and its mistakes are reported at the row."""

import pytest

from kschedctl import KschedError
from kschedctl.errors import problems_of
from kschedctl.sources.operators.custom_workloads import load_pod_templates
from kschedctl.whatif.manifests import load_manifests
from tests.support import manifests as m
from tests.support.cases import Case, container, patched
from tests.support.check_clusters import app
from tests.support.custom_resources import custom
from tests.support.input_files import write_files

pytestmark = pytest.mark.usefixtures("in_tmp_path")

COMPUTE = {"requests": {"cpu": "100m"}}
TEMPLATE = {"spec": container()}
ROW = {"replicas": "/spec/size", "resources": "/spec/compute"}
SPEC = {"size": 2, "compute": COMPUTE, "color": "red"}
WHOLE = {"template": "/spec/pod", "replicas": "/spec/size"}
POOLS = {"each": "/spec/pools", "when": "/enabled", "replicas": "/count", "resources": "/resources"}
POOL = {"count": 2, "resources": COMPUTE}


def row_file(*rows, **kind):
    kinds = [{"group": "example.com", "kind": "Fleet", "pods": list(rows), **kind}]
    return {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "PodTemplates", "kinds": kinds}


def gate(spec, *rows, **kind):
    cluster = [m.node("a1"), *app("web", "a1")]
    release = [custom("example.com", "Fleet", **spec)]
    return Case("gate --pod-templates rows.json", cluster, release, rows=row_file(*rows, **kind))


EMPTY = {
    "count": gate(SPEC, ROW | {"replicas": "/spec/typo"}),
    "factors": gate(SPEC, ROW | {"replicas": ["/spec/typo", "/spec/shards"]}),
    "choices": gate(SPEC, ROW | {"replicas": {"$first": ["/spec/typo", "/spec/shards"]}}),
    "variable": gate(SPEC, ROW | {"let": {"size": "/spec/typo"}, "replicas": "$size"}),
    "resources": gate(SPEC, ROW | {"resources": "/spec/typo", "placement": "/spec"}),
    "amounts": gate(SPEC, ROW | {"resources": {"requests": {"cpu": "/spec/typo"}}}),
    "partial template": gate({"pod": TEMPLATE}, {"container": "app", "template": "/spec/typo"}),
    "storage": gate(SPEC, ROW | {"storage": [{"name": "data", "size": "/spec/typo"}]}),
    "optional storage": gate(SPEC, ROW | {"storage": [{"$if": "/spec", "then": {"name": "a", "size": "/spec/typo"}}]}),
    "claims": gate(SPEC, ROW | {"volumeClaimTemplates": "/spec/typo"}),
    "whole template": gate({"pod": TEMPLATE, "size": 2}, WHOLE | {"replicas": "/spec/typo"}),
    "second template": gate({"pod": TEMPLATE, "size": 2, "worker": TEMPLATE}, WHOLE, {"template": "/spec/typo"}),
    "list": gate(SPEC | {"pools": [SPEC]}, ROW, POOLS | {"each": "/spec/typo"}),
    "switch": gate(SPEC, ROW | {"when": "/spec/typo"}),
}
HEALTHY = {
    "all found": gate(SPEC, ROW),
    "nothing unread": gate({"compute": COMPUTE, "enabled": True}, ROW | {"when": "/spec/enabled"}),
    "rest ignored": gate({"color": "red"}, ROW, ignored=["/spec/color"]),
    "default count": gate(SPEC, ROW | {"replicas": {"$first": ["/spec/other", 1]}}),
    "default resources": gate({"size": 2, "color": "red"}, ROW | {"defaultResources": COMPUTE}),
    "one factor": gate(SPEC, ROW | {"replicas": ["/spec/size", "/spec/shards"]}),
    "no count in the row": gate(SPEC, {"resources": "/spec/compute"}),
    "no pods": gate({"size": 0, "color": "red"}, ROW),
    "storage off": gate(SPEC | {"keep": False}, ROW | {"storage": [{"$if": "/spec/keep", "then": {"size": "/a"}}]}),
    "whole template": gate({"pod": TEMPLATE}, WHOLE),
    "optional list": gate(SPEC, ROW, POOLS),
    "entry off": gate({"pools": [POOL | {"enabled": True}, POOL | {"enabled": False, "count": 99}]}, POOLS),
}


@pytest.mark.parametrize("name", EMPTY)
def test_pointer_that_finds_nothing_is_named(name):
    report = EMPTY[name].report()
    assert report["verdict"] == "unknown"
    assert "/spec/typo" in str([each for each in report["findings"] if each["code"] == "custom-fields-ignored"])


@pytest.mark.parametrize("name", HEALTHY)
def test_row_that_accounts_for_the_resource_passes(name):
    assert HEALTHY[name].run("--no-fixes").exit_code == 0


def problems(resource, *rows):
    write_files(rows=row_file(*rows), release=[resource])
    with pytest.raises(KschedError) as raised:
        load_manifests(["release.json"], pod_templates=load_pod_templates("rows.json"))
    return problems_of(raised.value)


@pytest.mark.parametrize(
    "mistake",
    [
        {"resources": "/spec/compute/requests"},
        {"resources": "/spec"},
        {"let": {"a": "$b", "b": {"$first": ["{$a/x}"]}}},
        {"let": {"a": "$a"}},
    ],
)
def test_mistake_is_located_in_the_row_file(mistake):
    (problem,) = problems(custom("example.com", "Fleet", **SPEC), ROW | mistake)
    assert "rows.json" in str(problem.place)


def test_variable_can_use_an_earlier_one():
    write_files(rows=row_file(ROW | {"let": {"a": "/spec", "b": "$a/size", "key": "$key"}}))
    assert load_pod_templates("rows.json")


def test_nameless_resource_is_reported_once_under_its_own_kind():
    nameless = patched(custom("example.com", "Fleet", **SPEC), metadata={"name": None})
    (problem,) = problems(nameless, ROW, ROW | {"called": "second"})
    assert "Fleet: metadata.name" in str(problem)
