"""A gate on a cluster in which an earlier attempt of the release has left pods pending."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, gate, job, patched, with_fix
from tests.support.check_clusters import app, running
from tests.support.crowded_clusters import csi_node

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [m.node("a1", "east"), m.node("b1", "west")]
STRANGER = app("other", "", cpu=9000)
WORKLOADS = {
    "Deployment": lambda cpu: m.deployment("web", 1, m.pod_spec(cpu)),
    "StatefulSet": lambda cpu: m.stateful_set("web", 2, m.pod_spec(cpu)),
    "Job": lambda cpu: job("web", cpu),
    "Pod": lambda cpu: m.pod("web", m.pod_spec(cpu)),
}


def stuck(workload):
    return [workload | {"status": {"phase": "Pending"}}] if workload["kind"] == "Pod" else running(workload, "")


def deletions(fix):
    return [change["object"]["kind"] for change in fix["changes"] if "delete" in change["entry"]]


def in_zone(zone, cpu=500, **fields):
    return m.pod_spec(cpu, nodeSelector={m.ZONE: zone}, **fields)


@pytest.mark.parametrize(
    ("kind", "deleted"), [("Deployment", []), ("StatefulSet", ["Pod"]), ("Job", ["Job"]), ("Pod", ["Pod"])]
)
def test_own_pending_pod_gets_its_cause_and_a_fix_that_reaches_it(kind, deleted):
    workload = WORKLOADS[kind](4200)
    case = Case("gate", [*NODES, *stuck(workload), *STRANGER], [workload])

    report = case.run().report

    (entry,) = report["blocked"]
    assert (entry["workload"]["name"], entry["cause"]["type"]) == ("web", "InsufficientResource")
    fix = next(fix for fix in report["fixes"] if fix["kinds"] == ["request"])
    assert (fix["proof"], deletions(fix)) == ("passes", deleted)
    assert with_fix(case, fix)["scenarios"][0]["passed"]


@pytest.mark.parametrize(("cpu", "exit_code"), [(4200, 1), (500, 0)])
@pytest.mark.parametrize("options", ["", "--label a1 unused=yes"])
def test_only_own_pending_pods_fail_a_release_with_or_without_changes(cpu, exit_code, options):
    workload = WORKLOADS["Deployment"](cpu)
    flags = options.split(" ", 1) if options else []

    result = cli.ask("gate --no-fixes", [*NODES, *stuck(workload), *STRANGER], [workload], *flags)

    assert result.exit_code == exit_code
    assert "--ignore-pending" not in result.text


def test_ignore_pending_still_excuses_own_pods():
    workload = WORKLOADS["Deployment"](4200)

    assert cli.ask("gate --ignore-pending", [*NODES, *stuck(workload)], [workload]).exit_code == 0


def test_fix_of_a_scenario_need_not_help_other_pending_pods():
    workload = WORKLOADS["Deployment"](4200)

    report = gate({"schedulable": "manifests"}, [*NODES, *stuck(workload), *STRANGER], [workload]).run().report

    fix = report["fixes"][0]
    assert (fix["proof"], [helped["name"] for helped in fix["helps"]]) == ("passes", ["web"])


def test_screen_puts_the_deletion_of_an_immutable_object_before_the_apply():
    workload = WORKLOADS["Job"](4200)

    assert "Delete the live Job before you apply" in cli.ask("gate", [*NODES, *stuck(workload)], [workload]).text


def test_job_with_a_running_pod_is_not_deleted_for_an_edit():
    workload = job("web", 2100, parallelism=3)

    report = cli.ask_json("gate", [*NODES, *running(workload, "a1", "b1", "")], [workload]).report

    assert report["fixes"]
    assert not any(map(deletions, report["fixes"]))


@pytest.mark.parametrize("is_applied", [True, False])
def test_unbound_pvc_of_the_release_is_recreated_only_if_it_exists(is_applied):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    class_name = m.CLAIM_SPEC["storageClassName"]
    claim = patched(claim, spec={"storageClassName": f"{class_name}x"})
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    workload = m.deployment("web", 1, m.pod_spec(500, volumes=volumes))
    live = [claim, *stuck(workload)] if is_applied else app("other", "a1")
    storage = [m.storage_class(), csi_node("a1", 10), csi_node("b1", 10)]

    fix = cli.ask_json("gate", [*NODES, *storage, *live], [claim, workload]).report["fixes"][0]

    assert (fix["proof"], deletions(fix)) == ("passes", ["PersistentVolumeClaim"] * is_applied)


def test_corrected_stateful_set_needs_only_the_deletion_of_its_old_pod():
    """Undoing the lower request would pass too, since that step also deletes the pod. So would keeping the volume."""
    claim = m.manifest(
        "v1", "PersistentVolumeClaim", "old", m.NAMESPACE, spec=m.CLAIM_SPEC | {"volumeName": "pvc-old"}
    )
    claim = patched(claim, metadata={"uid": "old", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}})
    claim["status"] = {"phase": "Bound"}
    volumes = [{"name": "old", "persistentVolumeClaim": {"claimName": "old"}}]
    old = m.stateful_set("web", 1, in_zone("east", volumes=volumes))
    cluster = [*NODES, claim, m.zonal_volume(claim, "west"), *stuck(old)]

    report = cli.ask_json("gate", cluster, [m.stateful_set("web", 1, in_zone("east", 400))]).report

    (fix,) = report["fixes"]
    assert (fix["proof"], fix["risk"], fix["kinds"], deletions(fix)) == ("passes", "safe", ["move"], ["Pod"])


@pytest.mark.parametrize(("zone", "values"), [("north", ["north"]), ("east", [])])
def test_cause_is_that_of_the_new_template_and_not_of_the_old_pending_pod(zone, values):
    old, new = (m.deployment("web", 1, in_zone(name)) for name in ("south", zone))

    report = cli.ask_json("gate --no-fixes", [*NODES, *stuck(old)], [new]).report

    texts = [entry["cause"]["text"] for entry in report["blocked"]]
    assert [name for text in texts for name in ("north", "south") if name in text] == values


def test_corrected_anti_affinity_gets_a_step_that_stops_the_old_pod():
    term = {"labelSelector": m.selector("web"), "topologyKey": m.ZONE}
    one_per_zone = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    old = running(m.deployment("web", 2, in_zone("east", affinity=one_per_zone)), "a1", "")
    case = Case("gate", [*NODES, *old], [m.deployment("web", 2, in_zone("east"))])

    fix = next(fix for fix in case.run().report["fixes"] if fix["kinds"] == ["rollout"])

    assert with_fix(case, fix)["scenarios"][0]["passed"]


def test_refusal_that_is_not_simulated_gets_the_step_of_explain():
    message = "insufficient quota to match these scopes: [{PriorityClass In [system-node-critical]}]"
    spec = s.SPEC | {"priorityClassName": "system-node-critical"}
    cluster = [*s.BASE, *s.deployment("web", 2, spec, failure=message)]

    (entry,) = Case("explain", cluster).run().report["blocked"]
    findings = Case("gate", cluster, [m.deployment("web", 2, spec)]).run().report["findings"]

    finding = next(finding for finding in findings if finding["code"] == "recorded-create-failure")
    assert finding["commands"] == entry["cause"]["commands"] != []
