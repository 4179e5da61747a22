"""A base revision excuses only what the change leaves alone, and only what the cluster already shows."""

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings import registry
from kschedctl.diagnosis.findings.finding import Excuse, Weight
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.simulation.stages import Stage
from tests.support import manifests as m
from tests.support.pull_requests import CONFIG_MAP, NODES, STUCK, SYSTEM, app, resource

OTHER = app("other", 1, 10)
URGENT = [m.priority_class("urgent", 1000), app("api", 1, 2000, priorityClassName="urgent")]
BLOCKED = [app("web"), m.pdb("web", maxUnavailable=0)]


def open_codes(result):
    return {caveat["code"] for caveat in result["simulation"]["cluster"]["caveats"] if caveat["weight"] != "note"}


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(("edit", "code"), [({"image": "app:2"}, 1), ({"env": {"A": "b"}}, 1), ({}, 0)])
def test_new_template_must_reach_its_pods(gate, kind, edit, code):
    base = m.workload(kind, "big", m.pod_spec(9000), m.NAMESPACE)
    head = m.workload(kind, "big", m.pod_spec(9000, **edit), m.NAMESPACE)

    assert gate([base], [head, OTHER], "--no-fixes")[0].code == code


@pytest.mark.parametrize("head", [app("big", 2, 100), app("big", 1, 9000)], ids=["repair", "scale-down"])
def test_change_that_takes_effect_passes(gate, head):
    assert gate([app("big", 2, 9000)], [head], "--allow-caveat", "rollout-may-be-stuck")[0].code == 0


@pytest.mark.parametrize(("image", "code"), [("app:1", 0), ("app:2", 1)])
def test_blocker_of_a_new_template_counts(gate, image, code):
    def web(tag):
        workload = app("web", image=tag)
        workload["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"configMapRef": {"name": "lost"}}]
        return workload

    nodes = [*NODES, m.manifest("v1", "ConfigMap", "kube-root-ca.crt", m.NAMESPACE)]

    assert gate([web("app:1")], [web(image), OTHER], "--no-fixes", running=[], nodes=nodes)[0].code == code


@pytest.mark.parametrize(
    ("running", "base", "expect"),
    [
        pytest.param([app("big", 1, 100)], [STUCK], None, id="healthy-revision"),
        pytest.param([STUCK], [app("big", 3, 9000)], None, id="worse"),
        pytest.param([app("web", 2, 3000)], [app("web", 2, 3000), *URGENT], {"noPreemption": True}, id="preemption"),
        pytest.param(BLOCKED[:1], BLOCKED, {"drainable": "*"}, id="pdb"),
    ],
)
def test_failure_that_the_cluster_lacks_is_uncertain(gate, running, base, expect):
    arguments = (base, [*base, CONFIG_MAP], "--allow-caveat=kind-absent")
    done, result = gate(*arguments, running=running, expect=expect)

    assert (done.code, open_codes(result) - {"kind-absent"}) == (2, {"base-not-deployed"})
    assert gate(*arguments, "--allow-caveat=base-not-deployed", running=running, expect=expect)[0].code == 0
    assert gate(*arguments, expect=expect)[0].code == 0


@pytest.mark.parametrize(
    ("running", "base", "expect"),
    [
        pytest.param([STUCK], [STUCK, app("web")], None, id="other-workload"),
        pytest.param([STUCK], [app("big", 1, 9000, image="app:2")], None, id="same-failure"),
        pytest.param(BLOCKED, [*BLOCKED, app("api")], {"drainable": "*"}, id="same-pdb"),
    ],
)
def test_older_snapshot_with_the_same_failure_passes(gate, running, base, expect):
    assert gate(base, [*base, OTHER], running=running, expect=expect)[0].code == 0


def sealed(**annotations):
    annotations = {f"sealedsecrets.bitnami.com/{key.replace('_', '-')}": value for key, value in annotations.items()}
    return resource("bitnami.com/v1alpha1", "SealedSecret", "db", template={"metadata": {"annotations": annotations}})


SECRET = m.manifest("v1", "Secret", "db", m.NAMESPACE)


@pytest.mark.parametrize(
    ("base", "head", "code"),
    [
        pytest.param([sealed()], [], 1, id="pruned"),
        pytest.param([sealed(skip_set_owner_references="false")], [], 1, id="owned"),
        pytest.param([sealed(skip_set_owner_references="true")], [], 0, id="not-owned"),
        pytest.param([sealed()], [sealed()], 0, id="kept"),
        pytest.param([sealed()], [resource("external-secrets.io/v1", "ExternalSecret", "db")], 0, id="replaced"),
        pytest.param([sealed()], [sealed() | {"metadata": {"name": "db", "namespace": "default"}}], 2, id="moved"),
        pytest.param([SECRET], [sealed()], 2, id="not-recreated"),
    ],
)
def test_secret_is_deleted_with_its_sealed_secret(gate, base, head, code):
    web = app("web")
    web["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"secretRef": {"name": "db"}}]
    done, result = gate([web, *base], [web, *head], "--no-fixes", nodes=[*NODES, *SYSTEM])

    assert (done.code, open_codes(result)) == (code, {"config-missing"} if code else set())


def test_failing_workload_that_the_cluster_never_ran_gets_a_note(gate):
    done, result = gate([STUCK], [STUCK, CONFIG_MAP], "--allow-caveat=kind-absent", running=[])

    weights = {caveat["code"]: caveat["weight"] for caveat in result["simulation"]["cluster"]["caveats"]}
    assert (done.code, weights["base-not-deployed"]) == (0, "note")


@pytest.mark.parametrize(("weight", "code"), [(Weight.BLOCKER, 1), (Weight.UNKNOWN, 2)])
@pytest.mark.parametrize("declared", [{}, {"excuse": Excuse.SHARED}])
def test_only_a_check_that_declares_it_is_excused(gate, monkeypatch, weight, code, declared):
    monkeypatch.setattr(registry, "_CHECKS", dict(registry.all_checks()))
    monkeypatch.setattr(registry, "_RUNNERS", {subject: [*runners] for subject, runners in registry._RUNNERS.items()})
    check = registry.register("toy", Stage.START, weight, "A toy.", "a toy objects", **declared)

    @registry.runs_on(SettledCluster)
    def toys(_):
        yield check.finding("web is a toy", [WorkloadKey("Deployment", m.NAMESPACE, "web")])

    done, _ = gate([app("web")], [app("web"), OTHER], "--no-fixes")

    assert done.code == (0 if declared else code)
