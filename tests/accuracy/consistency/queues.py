"""Kueue in generated clusters, and the pairings for a Job in its queue."""

from tests.accuracy.consistency.case import Comparison, Verdict, by_exit_code, caveat_ids
from tests.support import kueue as q


def queued_job_in_any_command(case):
    """Submit a Job to a queue with little unused quota. A cluster without Kueue gives an unknown."""
    rng = case.rng("queue")
    cpu = rng.choice([250, 500, 1000, 2000])
    priority = rng.choice([None, "urgent"])
    pods = rng.choice([1, 1, 2, 3])
    is_queued = "queue" in case.cluster.features
    if not is_queued and rng.random() < 0.8:
        return
    path = case.write("queued", q.job("queued", pods, cpu, priority=priority, priorityClassName="low"))
    simulate = case.simulate("-f", path)
    [workload] = [workload for workload in simulate.report["workloads"] if workload["name"] == "queued"]
    victims = {eviction["pod"] for eviction in simulate.report["evictions"]}
    code = (workload["blockedBy"] or {}).get("code", "")
    held = Verdict(simulate.command, not code.startswith("kueue"), code if code.startswith("kueue") else "")
    for command in ("explain", "preempt"):
        result = case.run(command, path, "-c", "cluster.json")
        decision = result.report["kueue"] or {"admitted": True, "code": None, "victims": []}
        verdict = Verdict(result.command, decision["admitted"], decision["code"] or "")
        yield Comparison("Does Kueue admit the Job, and why not?", verdict, held)
    names = {f"{victim['workload']['namespace']}/{victim['workload']['name']}" for victim in decision["victims"]}
    if held.yes:
        yield Comparison(
            "Which pods does Kueue preempt?",
            Verdict(result.command, True, names),
            Verdict(simulate.command, True, victims),
        )
    gate = case.gate("queued-gate", {"schedulable": "manifests"}, manifests=[path])
    if not victims:
        yield Comparison("Does the Job start?", _with_queue_caveats(gate), _with_queue_caveats(simulate))
    capacity = case.run("capacity", path, "-c", "cluster.json")
    yield Comparison(
        f"Do {pods} pods of the Job fit without preemption?",
        Verdict(capacity.command, pods <= capacity.report["sets"]),
        by_exit_code(case.simulate("-f", path, "--no-preemption")),
    )


def _with_queue_caveats(result):
    caveats = caveat_ids(result.report["findings"])
    return Verdict(result.command, result.passed, caveats=frozenset(c for c in caveats if c.startswith("queue")))
