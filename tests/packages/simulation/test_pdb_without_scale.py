"""A PDB whose rule needs a replica count that its pods' owner does not report."""

import pytest

from tests.support import cli
from tests.support.mutated_workloads import manifest
from tests.support.report_fixes import workload_fixes
from tests.support.whatif import controlled, node, pod

WEB = {"app": "web"}


def drain(ask, count, **rule):
    pods = [pod(f"w{i}", "a", labels=WEB, owner=controlled("Job", "batch")) for i in range(count)]
    pdb = manifest("policy/v1", "PodDisruptionBudget", selector={"matchLabels": WEB}, **rule)
    return ask("drain a -c c.json", c=[node("a", "z1"), node("b", "z2"), *pods, pdb])


@pytest.mark.parametrize(
    ("count", "rule", "minimum"),
    [(3, {"maxUnavailable": 1}, 2), (4, {"maxUnavailable": "50%"}, 2), (4, {"minAvailable": "60%"}, 3)],
)
def test_pdb_over_job_pods_suggests_an_equivalent_min_available(ask, count, rule, minimum):
    code, report = drain(ask, count, **rule)
    assert code == 1
    assert "their owner, Job batch, reports none" in report["deadlocks"][0]["why"]
    assert f"minAvailable: {minimum}" in workload_fixes(report)[0]["text"]
    assert drain(ask, count, minAvailable=minimum)[0] == 0


@pytest.mark.parametrize(("count", "rule"), [(1, {"maxUnavailable": 1}), (2, {"minAvailable": "100%"})])
def test_no_fix_is_suggested_if_it_would_weaken_the_pdb(ask, count, rule):
    code, report = drain(ask, count, **rule)
    assert (code, workload_fixes(report)) == (1, [])


def test_simulate_drain_warns_that_the_pdb_would_block_it(ask):
    drain(ask, 3, maxUnavailable=1)
    result = cli.run("simulate", "--drain", "a", "-c", "c.json")
    assert not result.passed
    assert result.stdout.startswith("✗ PodDisruptionBudget default/web would block this drain")
    assert "cannot count its pods to apply maxUnavailable 1" in result.text


def test_pdb_that_also_selects_finished_job_pods_gets_a_narrower_selector(ask):
    pods = [pod(f"w{i}", "ab"[i], labels=WEB, owner=controlled("ReplicaSet", "web")) for i in range(2)]
    done = pod("done", "b", labels=WEB | {"job-name": "batch"}, owner=controlled("Job", "batch"))
    pdb = manifest("policy/v1", "PodDisruptionBudget", selector={"matchLabels": WEB}, maxUnavailable=1)
    cluster = [node("a", "z1"), node("b", "z2"), *pods, done | {"status": {"phase": "Succeeded"}}, pdb]
    code, report = ask("drain a -c c.json", c=cluster)
    assert code == 1
    assert "Job batch" in report["deadlocks"][0]["why"]
    assert "ReplicaSet" not in report["deadlocks"][0]["why"]
    assert "without the label job-name" in workload_fixes(report)[0]["text"]
    selector = {"matchLabels": WEB, "matchExpressions": [{"key": "job-name", "operator": "DoesNotExist"}]}
    fix = manifest("policy/v1", "PodDisruptionBudget", selector=selector, maxUnavailable=1)
    assert ask("drain a -c c.json -f fix.json", c=cluster, fix=[fix])[0] == 0


@pytest.mark.parametrize("rule", [{"maxUnavailable": 1}, {"minAvailable": "75%"}])
@pytest.mark.parametrize(("phase", "has_fixed_number"), [("Running", False), ("Succeeded", True)])
def test_no_fixed_number_counts_job_pods_as_replicas(ask, rule, phase, has_fixed_number):
    pods = [pod(f"w{i}", "abbb"[i], labels=WEB, owner=controlled("ReplicaSet", "web")) for i in range(4)]
    job_pod = pod("batch", "b", labels=WEB | {"job-name": "batch"}, owner=controlled("Job", "batch"))
    job_pod["status"] = job_pod.get("status", {}) | {"phase": phase}
    pdb = manifest("policy/v1", "PodDisruptionBudget", selector={"matchLabels": WEB}, **rule)

    _, report = ask("drain a -c c.json", c=[node("a", "z1"), node("b", "z2"), *pods, job_pod, pdb])

    patches = [change["patch"] for fix in report["fixes"] for change in fix["changes"]]
    values = {operation["path"]: operation.get("value") for patch in patches for operation in patch}
    assert "/spec/selector/matchExpressions" in values
    assert values.get("/spec/minAvailable") == (3 if has_fixed_number else None)
