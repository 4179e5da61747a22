"""A reason fits a headline and has both sides of the comparison, and its advice is tested if it can be."""

import pytest

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.diagnosis.causes.naming import NamedNodes
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.diagnosis.causes.symptoms.symptom import filter_rejection
from kschedctl.objects.text.phrases import as_clause
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.causes import run, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")
NODES = [m.node("a1"), m.node("b1")]
TERM = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}
SPREAD = TERM | {"topologyKey": "pol", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}


@pytest.mark.parametrize("code", list(CauseCode))
@pytest.mark.parametrize("nodes", [["n1"], ["n1", "n2", "n3"]])
def test_every_filter_code_has_a_plain_reason(code, nodes):
    cause = filter_rejection([ReasonGroup(plugin="P", text="Raw: text", nodes=nodes, cause=Cause(code, "key"))])

    assert 0 < len(cause.text()) <= 100
    assert set(cause.text()).isdisjoint(":;({")
    assert "eligible" not in cause.text() + cause.summary() + cause.advice()


@pytest.mark.parametrize(
    ("nodes", "text"),
    [
        (NamedNodes(["n1"], "in pool gpu"), "node n1 has only 1"),
        (NamedNodes(["n1", "n2"], "in pool gpu"), "no node in pool gpu has more than 1"),
        (NamedNodes(["n1", "n2"], ""), "no node has more than 1"),
        (NamedNodes(["n1", "n2"]), "n1 and n2 have at most 1"),
    ],
)
def test_only_a_whole_group_of_nodes_is_named_by_its_scope(nodes, text):
    assert nodes.have_at_most("1") == text


@pytest.mark.parametrize(
    ("cluster", "replicas", "spec", "words"),
    [
        (NODES, 1, m.pod_spec(9000), ["9 cpu", "4 cpu allocatable"]),
        (NODES, 1, m.pod_spec(100, nodeSelector={"pool": "genral"}), ["pool=genral", "pool=general"]),
        (NODES, 1, m.pod_spec(100, topologySpreadConstraints=[SPREAD]), ['label "pol"', 'has "pool"']),
        (NODES, 3, m.pod_spec(100, affinity=APART), ["3 replicas", "2 usable nodes"]),
        ([NODES[0], *running(m.pod_spec(100, affinity=APART))], 1, m.pod_spec(200, affinity=APART), ["old pods"]),
        ([*NODES, *running(m.pod_spec(3000))], 3, m.pod_spec(3000), ["from 1 to 3", "cpu"]),
        ([*NODES, *running(m.pod_spec(500))], 1, m.pod_spec(500_000), ["from 500m to 500 cpu"]),
    ],
)
def test_reason_has_the_real_cause_and_text_adds_only_the_evidence(cluster, replicas, spec, words):
    report = run("simulate", cluster, m.deployment("web", replicas, spec), flags=("-o", "json", "--no-fixes")).report

    cause = report["blocked"][0]["cause"]
    assert [word for word in words if word not in cause["reason"]] == []
    assert cause["text"] == "; ".join([cause["reason"], *map(as_clause, cause["evidence"])])


def test_label_that_no_node_has_is_the_cause_and_other_requirements_are_left_to_the_table():
    rule = {"key": "generation", "operator": "Gt", "values": ["5"]}
    required = {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    web = m.deployment("web", 2, m.pod_spec(100, nodeSelector={"kubernetes.io/hostname": "a1"}, affinity=affinity))

    cause = run("simulate", NODES, web, flags=("-o", "json", "--no-fixes")).report["blocked"][0]["cause"]

    assert cause["reason"] == "its node affinity asks for generation > 5, but no node has that label"
    assert cause["evidence"] == []


def test_selector_labels_on_different_nodes_are_one_conflict():
    web = m.deployment("web", 1, m.pod_spec(100, nodeSelector={m.HOSTNAME: "a1", m.ZONE: "b"}))
    nodes = [m.node("a1", "a"), m.node("b1", "b")]

    cause = run("simulate", nodes, web, flags=("-o", "json", "--no-fixes")).report["blocked"][0]["cause"]

    assert cause["reason"].startswith("no node satisfies both")


@pytest.mark.parametrize("command", ["explain", "gate"])
def test_default_request_is_overridden_with_one_that_fits_all_replicas(command):
    limit_range = {
        "apiVersion": "v1",
        "kind": "LimitRange",
        "metadata": {"name": "sizes", "namespace": m.NAMESPACE},
        "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "6"}}]},
    }
    web = m.deployment("web", 5, {"containers": [{"name": "main", "image": "web"}]})

    report = run(command, [*NODES, limit_range], web, flags=("-o", "json")).report

    fix = report["fixes"][0]
    assert "LimitRange sizes" in report["blocked"][0]["cause"]["reason"]
    assert (fix["proof"], fix["changes"][0]["patch"][0]["value"]) == ("passes", {"requests": {"cpu": "1"}})


@pytest.mark.parametrize("has_class", [True, False])
def test_advice_names_an_existing_storage_class_only_if_there_is_one(has_class):
    cluster = [*NODES, s.pvc("data", storageClassName="archive"), *[m.storage_class()] * has_class]

    report = run("explain", cluster, m.pod("app", s.with_pvc("data")), flags=("-o", "json", "--no-fixes")).report

    assert ("existing class" in report["blocked"][0]["cause"]["nextStep"]) is has_class


@pytest.mark.parametrize(
    ("spec", "label"),
    [
        ({"taints": [m.POOL_TAINT]}, "taint"),
        (
            {"unschedulable": True, "taints": [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]},
            "cordon",
        ),
    ],
)
def test_changed_node_field_has_a_name_for_sentences(spec, label):
    deployment, replica_set = s.deployment("web", 2)
    pods = [s.pod("web-abc-1", replica_set), s.unschedulable("web-abc-2", replica_set)]
    cluster = [patched(s.node("a1"), spec=spec), deployment, replica_set, *pods]

    report = run("explain", cluster, flags=("-o", "json", "--no-fixes")).report

    assert report["blocked"][0]["cause"]["settings"][0]["label"] == label
