"""An edit whose undoing makes the question pass is the cause, whatever its field. Its repair precedes a purchase."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, job, labeled, with_fix
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")
commands = pytest.mark.parametrize("command", ["gate", "explain"])
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
IN_B = {"nodeSelectorTerms": [{"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["b"]}]}]}
APART = {"podAntiAffinity": {REQUIRED: [{"labelSelector": m.selector("web"), "topologyKey": m.ZONE}]}}
CLUSTER = [
    m.node("a1", "a"),
    m.node("a2", "a"),
    labeled(m.node("b1", "b"), {"disk": "ssd"}),
    *app("api", "a1", "a2", cpu=2000),
    *app("db", "b1", cpu=3900),
    *app("web", "a1", "a2", cpu=250),
]


def extra(**requests):
    return [{"name": "extra", "image": "extra", "resources": {"requests": requests}}]


def fixes_of(command, cluster, *release):
    case = Case(command, cluster, release)
    fixes = case.run().report["fixes"]
    assert with_fix(case, fixes[0])["verdict"] != "no"
    return fixes


@commands
@pytest.mark.parametrize(
    ("fields", "kind"),
    [
        ({"nodeSelector": {"disk": "ssd"}}, "undo"),
        ({"affinity": {"nodeAffinity": {REQUIRED: IN_B}}}, "selector-relax"),
        ({"affinity": APART}, "affinity-drop"),
        (m.zone_spread("web"), "spread-relax"),
        ({"initContainers": extra(cpu="3")}, "request"),
    ],
)
def test_changed_field_is_repaired_before_a_node_is_added(command, fields, kind):
    first, *others = fixes_of(command, CLUSTER, m.deployment("web", 2, m.pod_spec(250, **fields)))

    assert (first["kinds"], first["repairsCause"]) == ([kind], True)
    assert first["steps"][0]["edits"][0]["line"]
    assert [fix["repairsCause"] for fix in others if "new-node" in fix["kinds"]] == [False]


def test_memory_of_a_new_container_is_a_need():
    release = m.deployment("web", 3, m.pod_spec(250, initContainers=extra(memory="9Gi")))

    assert fixes_of("gate", CLUSTER, release)[0]["kinds"][0] == "new-node"


def test_further_replica_does_not_hide_the_edit():
    release = m.deployment("web", 3, m.pod_spec(250, nodeSelector={"disk": "ssd"}))

    (change,) = fixes_of("gate", CLUSTER, release)[0]["changes"]

    assert [operation["path"] for operation in change["patch"]] == ["/spec/template/spec/nodeSelector"]


def test_edit_is_no_cause_if_a_plain_restart_fails_too():
    cluster = [labeled(m.node("a1"), {"disk": "ssd"}), *app("web", "a1", cpu=3000)]
    release = m.deployment("web", 1, m.pod_spec(3000, nodeSelector={"disk": "ssd"}))

    fixes = fixes_of("gate", cluster, release)

    assert fixes[0]["kinds"] == ["new-node"]
    assert not [fix for fix in fixes if "undo" in fix["kinds"]]


def test_workloads_with_one_cause_get_one_kind_of_fix():
    cluster = [m.node("a1"), *app("other", "a1", cpu=3000), *app("web", "a1", cpu=100), *app("api", "a1", cpu=200)]
    release = [m.deployment("web", 1, m.pod_spec(3000)), m.deployment("api", 1, m.pod_spec(3500))]

    assert fixes_of("gate", cluster, *release)[0]["kinds"] == ["undo", "undo"]


@pytest.mark.parametrize("command", ["gate", "gate --only-new", "explain", "simulate"])
def test_repair_of_an_immutable_field_is_not_taken_back(command):
    def database(storage_class):
        template = {"metadata": {"name": "data"}, "spec": m.CLAIM_SPEC | {"storageClassName": storage_class}}
        return m.stateful_set("db", 1, m.pod_spec(100), volumeClaimTemplates=[template])

    live = s.observed(database("missing"))
    pod = s.unschedulable("db-0", live, spec=s.with_pvc("data-db-0"))
    cluster = [m.node("a1"), m.storage_class(), live, pod, s.pvc("data-db-0", storageClassName="missing")]

    fix = fixes_of(command, cluster, database("zonal"))[0]

    assert [(change["object"]["name"], list(change["entry"])) for change in fix["changes"]] == [
        ("db", ["delete"]),
        ("data-db-0", ["delete"]),
    ]


@pytest.mark.parametrize(("succeeded", "is_recreated"), [(0, True), (1, False)])
def test_pending_job_is_recreated_only_if_it_has_done_no_work(succeeded, is_recreated):
    live = s.observed(job(cpu=9000, completions=2), succeeded=succeeded)
    cluster = [m.node("a1"), live, s.unschedulable("task-x", live, spec=m.pod_spec(9000))]

    caveats = Case("simulate", cluster, [job(completions=2)]).report()["cluster"]["caveats"]

    (refusal,) = (caveat for caveat in caveats if caveat["code"] == "apply-rejected")
    assert refusal["nextStep"].startswith("Delete Job") == is_recreated
