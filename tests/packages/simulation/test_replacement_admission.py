"""A deleted pod is replaced from its controller's template, through the admission that applies after a change."""

from pathlib import Path

import pytest

from kschedctl import Cluster
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import run_with_fix
from tests.support.input_files import write_list
from tests.support.report_fixes import question_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DELETE = "--delete shop/pod/stuck"


def spec(resources=None, **fields):
    return {"containers": [{"name": "main", "image": "example.com/app:1", "resources": resources or {}}], **fields}


def cpu(amount, *fields):
    return {field: {"cpu": amount} for field in fields or ["requests"]}


def limit_range(amount, field="defaultRequest"):
    limits = [{"type": "Container", field: {"cpu": amount}}]
    return m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec={"limits": limits})


def runtime_class(**fields):
    return m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc", **fields)


def stuck(template, admitted, kind="ReplicaSet", **fields):
    owner = s.observed(m.workload(kind, "web", template, **fields))
    if kind == "DaemonSet":
        terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a1"]}]}]
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
        admitted = admitted | {"affinity": {"nodeAffinity": required}}
    return [owner, s.pod("stuck", owner, on="", spec=admitted)]


def verdict(cluster, fix, options=DELETE):
    return run_with_fix(f"simulate -o json {options}", cluster, fix).report["verdict"]


@pytest.mark.parametrize("kind", ["ReplicaSet", "DaemonSet"])
@pytest.mark.parametrize(
    ("field", "resources"), [("defaultRequest", cpu("5")), ("default", cpu("5", "requests", "limits"))]
)
@pytest.mark.usefixtures("without_fixes")
def test_replacement_gets_the_new_default(kind, field, resources):
    cluster = [*stuck(spec(), spec(resources), kind), limit_range("5", field)]
    assert verdict(cluster, [limit_range("1", field)]) == "yes"
    assert verdict(cluster, [], f"{DELETE} --delete shop/limitrange/defaults") == "yes"
    assert verdict(cluster, [limit_range("1", field)], "") == "no"
    assert verdict(cluster, [limit_range("4500m", field)]) == "no"
    assert verdict(cluster, []) == "no"


@pytest.mark.parametrize(("template", "request_"), [(cpu("5"), "5"), (cpu("5", "limits"), "5"), ({}, "6")])
def test_request_of_a_template_or_a_webhook_stays(template, request_):
    cluster = [*stuck(spec(template), spec(template | cpu(request_))), limit_range("5")]
    assert verdict(cluster, [limit_range("1")]) == "no"


@pytest.mark.parametrize(
    ("settings", "added"),
    [
        ({"overhead": {"podFixed": {"cpu": "5"}}}, {"overhead": {"cpu": "5"}}),
        ({"scheduling": {"nodeSelector": {"sandbox": "yes"}}}, {"nodeSelector": {"sandbox": "yes"}}),
    ],
)
def test_replacement_follows_its_runtime_class(settings, added):
    template = spec(runtimeClassName="sandbox")
    assert verdict([*stuck(template, template | added), runtime_class(**settings)], [runtime_class()]) == "yes"
    assert verdict([*stuck(template, template), runtime_class()], [runtime_class(**settings)]) == "no"


@pytest.mark.parametrize(("amount", "expected"), [("1", "yes"), ("6", "no")])
def test_daemon_set_pod_comes_from_the_new_template(amount, expected):
    on_delete = {"updateStrategy": {"type": "OnDelete"}}
    cluster = stuck(spec(cpu("5")), spec(cpu("5")), "DaemonSet", **on_delete)
    assert verdict(cluster, [m.workload("DaemonSet", "web", spec(cpu(amount)), **on_delete)]) == expected


@pytest.mark.parametrize("is_stuck", [False, True])
def test_new_pod_races_the_replacement_of_the_old_pod_that_blocks_it(is_stuck):
    def revision(number):
        return m.pod_spec(100, image=f"example.com/app:{number}", **m.one_per_node("web"))

    strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    web, replica_set = s.deployment("web", 1, revision(2 if is_stuck else 1), strategy=strategy)
    cluster = [web]
    for number in (1, 2) if is_stuck else (1,):
        owner = s.aged(replica_set, 60 - number, name=f"web-{number}")
        owner["spec"] = m.deployment("web", 1, revision(number))["spec"]
        cluster += [owner, s.pod(f"web-{number}-x", owner, on="a1" if number == 1 else "")]
    fix = [m.deployment("web", 1, s.SPEC, strategy=strategy)]
    assert verdict(cluster, fix, "") == "no"
    report = run_with_fix("simulate -o json --delete shop/pod/web-1-x", cluster, fix).report
    assert report["verdict"] == "unknown"
    assert "order-dependent" in [finding["code"] for finding in report["findings"]]
    assert verdict([*cluster, m.node("a2")], fix, "--delete shop/pod/web-1-x") == "yes"


@pytest.mark.parametrize(("resources", "fix"), [({}, []), ({}, [limit_range("1")]), (cpu("5"), [])])
def test_cause_names_the_limit_range_only_for_a_default(resources, fix):
    owner, pod = stuck(spec(resources), spec(cpu("5")))
    pod["metadata"]["annotations"] = {"kubernetes.io/limit-ranger": "LimitRanger plugin set: cpu request"}
    (group,) = run_with_fix("simulate -o json", [owner, pod, limit_range("5")], fix).report["pending"]
    assert (group["cause"].get("object") or {}).get("kind") == (None if resources else "LimitRange")


@pytest.mark.parametrize(("amount", "kind"), [("1", "move"), ("5", "request")])
def test_deleting_the_pending_pod_is_the_fix_after_a_lower_default(amount, kind):
    cluster = [*stuck(spec(), spec(cpu("5"))), limit_range("5")]
    fixes = question_fixes(run_with_fix("simulate -o json", cluster, [limit_range(amount)]).report)
    assert [fix["kinds"][0] for fix in fixes[:1]] == [kind] * bool(kind)


def defaulted_cluster(template, limit_ranges):
    """A quota needs the cpu limit that a LimitRange once gave a running pod."""
    owner = s.observed(m.workload("ReplicaSet", "web", spec(template)))
    pod = s.pod("web-x", owner, spec=spec(cpu("1", "requests", "limits")))
    if not template:
        entries = "cpu request for container main; cpu limit for container main"
        pod["metadata"]["annotations"] = {"kubernetes.io/limit-ranger": f"LimitRanger plugin set: {entries}"}
    return [
        m.node("a1"),
        m.node("a2"),
        owner,
        pod,
        m.pdb("other", minAvailable=0),
        m.quota({"limits.cpu": "10"}),
        *limit_ranges,
    ]


ELSEWHERE = limit_range("1", "default") | {"metadata": {"name": "defaults", "namespace": "other"}}


@pytest.mark.parametrize("conversion", [None, [], ["--redact", "names"]], ids=["list", "snapshot", "redacted"])
@pytest.mark.parametrize(
    ("template", "limit_ranges", "expected"),
    [
        pytest.param({}, [ELSEWHERE], "no", id="deleted"),
        pytest.param({}, [limit_range("1")], "no", id="only a request remains"),
        pytest.param({}, [limit_range("1", "default")], "yes", id="still there"),
        pytest.param(cpu("1", "requests", "limits"), [ELSEWHERE], "yes", id="not needed"),
        pytest.param({}, [], "yes", id="not exported"),
    ],
)
def test_replacement_loses_a_default_that_was_removed(template, limit_ranges, expected, conversion):
    write_list("c.json", defaulted_cluster(template, limit_ranges))
    if conversion is not None:
        cli.run("snapshot", "convert", "c.json", "--to", "snapshot", "-o", "s.json", *conversion)
        assert ("container main" in Path("s.json").read_text()) == (not template and not conversion)
    cluster = "c.json" if conversion is None else "s.json"
    nodes = [node.name for node in Cluster.load(cluster).objects if node.kind == "Node"]
    assert cli.run("drain", nodes[0], "-c", cluster, "-o", "json").report["verdict"] == expected


def test_drain_advises_no_higher_quota_for_a_missing_limit():
    output = " ".join(run_with_fix("drain a1", defaulted_cluster({}, [ELSEWHERE])[1:]).stdout.split())
    assert "set limits.cpu" in output
    assert "raise" not in output.lower()
