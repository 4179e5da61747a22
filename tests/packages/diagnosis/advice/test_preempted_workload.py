"""A workload that has been preempted is offered a higher priority, as an alternative that names its victim."""

import pytest

from tests.support import chains as c
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, labeled, with_fix

pytestmark = pytest.mark.usefixtures("in_tmp_path")
BY_NAME = "explain deployment/web -n shop"
VICTIM = "shop/demo-abc-1"


def preempted(priority=1000, own_priority=0, *, has_event=True, cpu=2000, **fields):
    """Return a cluster in which demo has taken the place of web on the only node."""
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(cpu, priorityClassName="own", **fields))
    pending = s.unschedulable("web-abc-0", replica_set, age=1)
    pending["spec"] = pending["spec"] | {"priority": own_priority}
    event = s.event(s.pod("web-abc-gone", replica_set), "Preempted", component="default-scheduler", type_="Normal")
    event["related"] = {"kind": "Pod", "namespace": m.NAMESPACE, "name": "demo-abc-1"}
    demo = c.running("demo", m.pod_spec(3000, priorityClassName="urgent"))
    demo[-1]["spec"]["priority"] = priority
    classes = [m.priority_class("urgent", priority), m.priority_class("own", own_priority)]
    return [s.node("a1"), *classes, *demo, deployment, replica_set, pending, *[event] * has_event]


def priority_fixes(report):
    return [fix for fix in report["fixes"] if "priority" in fix["kinds"]]


@pytest.mark.parametrize("command", [BY_NAME, f"{BY_NAME} --suggest", "explain pod/web-abc-0 -n shop"])
@pytest.mark.parametrize(
    ("classes", "name"),
    [
        ([], "shop-web-priority"),
        ([m.priority_class("patient", 2000, preemptionPolicy="Never")], "shop-web-priority"),
        ([m.priority_class("top", 3000), m.priority_class("high", 2000)], "high"),
    ],
)
def test_higher_priority_is_an_alternative(command, classes, name):
    cluster = [*preempted(), *classes]
    report = Case(command, cluster).run().report

    (fix,) = priority_fixes(report)
    assert report["fixes"][0]["kinds"] == ["new-node"]
    assert (fix["risk"], fix["placement"]["preempts"]) == ("disruptive", [VICTIM])
    assert [operation["value"] for operation in fix["changes"][-1]["patch"]] == [name]
    assert with_fix(Case(BY_NAME, cluster), fix)["verdict"] != "no"


def test_default_screen_names_the_victim_beside_another_setting():
    text = cli.ask(BY_NAME, preempted(cpu=1100)).text

    assert text.index("lower the cpu request") < text.index("PriorityClass") < text.index(f"preempts {VICTIM}")


@pytest.mark.parametrize(
    "cluster",
    [
        pytest.param(preempted(has_event=False), id="no preemption"),
        pytest.param(preempted(own_priority=-10), id="meant to be preempted"),
        pytest.param(preempted(1_000_000_000), id="no higher value"),
        pytest.param([*preempted(), m.pdb("demo", minAvailable=1)], id="PDB"),
        pytest.param([*preempted(), m.priority_class("shop-web-priority", 5)], id="name is taken"),
        pytest.param(preempted(nodeSelector={m.HOSTNAME: "a1"}), id="it would lead"),
    ],
)
def test_no_higher_priority_is_offered(cluster):
    assert priority_fixes(Case(BY_NAME, cluster).run().report) == []


@pytest.mark.parametrize(
    ("pdbs", "victims"), [([], [[VICTIM, "shop/cache-abc-1"]]), ([m.pdb("cache", minAvailable=1)], [])]
)
def test_pods_that_the_victim_preempts_in_turn_count_too(pdbs, victims):
    other_zone = [labeled(s.node("b1"), {m.ZONE: "b"}), *c.running("cache", m.pod_spec(3000), on="b1")]
    cluster = [*preempted(nodeSelector={m.ZONE: s.node("a1")["metadata"]["labels"][m.ZONE]}), *other_zone, *pdbs]

    assert [fix["placement"]["preempts"] for fix in priority_fixes(Case(BY_NAME, cluster).run().report)] == victims
