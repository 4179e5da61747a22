"""The pod template of a Job is immutable, and no suggested command deletes the Job to get around that."""

import pytest

from kschedctl import Cluster, explain_existing
from tests.support.builders import node, pod
from tests.support.input_files import write_list


@pytest.mark.parametrize("only_node", [node("n1", cpu="1900m"), node("n1", taints=["team=a:NoSchedule"])])
def test_job_template_fix_warns_of_lost_progress_and_has_no_command(tmp_path, only_node):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "report"}
    pending = pod("report-x", cpu="2", owner=owner, restartPolicy="Never")
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "report", "namespace": "default", "uid": "u"},
        "spec": {"template": {"spec": pending["spec"]}},
    }
    path = tmp_path / "cluster.json"
    write_list(path, [only_node, job, pending])
    fixes = explain_existing(Cluster.load(str(path)), "report-x").fixes_for_workload
    (fix,) = (fix for fix in fixes if "Job" in fix.steps[0].consequence)
    (step,) = fix.steps
    assert step.commands == []
    assert {change.object.kind for change in fix.changes} <= {"Job"}
    assert "progress is lost" in step.consequence
