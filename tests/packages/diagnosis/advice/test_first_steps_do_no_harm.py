"""The first step neither stops running work nor hides the fault, and its commands work in the printed order."""

import msgspec
import pytest

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.change_commands import commands_of_step
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.reports.diagnostic.next_step import step_of_fix
from kschedctl.reports.fixes.model import FixReport, FixStep
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.writers.report_kinds import REPORT_KINDS
from tests.gallery import causes
from tests.gallery.clusters import A1, B1, ask
from tests.support import block_cases
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, parsed, patched, web
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def fix_kinds(case):
    return {step["kind"] for fix in case.run().report["fixes"] for step in fix["steps"]}


def test_daemon_set_does_not_preempt_a_pod_that_cannot_return():
    assert "priority" not in fix_kinds(causes.CASES["DaemonSetRejection"])


def test_scale_up_is_not_blamed_for_an_unready_replica():
    assert fix_kinds(block_cases.scaled_database(False)) == set()


@pytest.mark.parametrize(("key", "is_removed"), [("gpu", False), ("setup", True)])
def test_accelerator_taint_is_not_left_over(key, is_removed):
    tainted = patched(B1, spec={"taints": [{"key": key, "effect": "NoSchedule"}]})
    case = ask("gate", [web(1, 3001)], app("web", "a1", cpu=3000), nodes=[A1, tainted])
    assert ("taint" in fix_kinds(case)) == is_removed


def test_new_node_precedes_deleting_a_deadlocked_job():
    data = causes.spark_drivers().run().report["items"][0]
    kind = REPORT_KINDS[data["kind"]]
    first, second, *_ = kind.document(msgspec.convert(data, kind.type())).diagnostic.steps
    assert first.proof
    assert second.actions[0].instruction.startswith("Delete")
    assert not second.actions[0].commands


@pytest.mark.parametrize(
    ("command", "start"), [("printf %s '{}' | kubectl create -f -", "Run"), ("kubectl delete pod db-0", "Apply")]
)
def test_new_object_precedes_the_manifest_that_uses_it(command, start):
    step = FixStep(
        kind="priority", text="", subject="", risk="safe", consequence="", commands=[], further_commands=[command]
    )
    fix = FixReport(text="", proof="passes", risk="safe", helps=[], changes=[], steps=[step])
    assert step_of_fix(fix).actions[0].price[0].startswith(start)


@pytest.mark.parametrize(
    ("storage_class", "flag"), [(m.CLAIM_SPEC["storageClassName"], "--wait=false"), ("other", "--timeout=30s")]
)
def test_replacing_a_stateful_sets_pvc_does_not_hang(storage_class, flag):
    database = m.stateful_set("db", 1, s.SPEC, zonal=True)
    namespace = database["metadata"]["namespace"]
    claim = patched(
        m.manifest("v1", "PersistentVolumeClaim", "data-db-0"),
        metadata={"namespace": namespace},
        spec=m.CLAIM_SPEC | {"storageClassName": "retired"},
    )
    definitions = Definitions(ManifestSet(), Store(parsed(database, claim, s.unschedulable("db-0", database))))
    change = JsonPatch(
        f"{namespace}/PersistentVolumeClaim/data-db-0", [add_op(storage_class, "spec", "storageClassName")]
    )
    (commands,) = commands_of_step(ChangeStep(FixKind.STORAGE_CLASS, changes=(change,)), definitions)
    assert flag in commands[0]


def test_explain_promises_no_node_after_a_futile_scale_up():
    assert '"fits-with-new-nodes"' not in Case("explain", causes.small_new_node().files["cluster"]).run().stdout
