"""Read the causes of a drain. A report before 0.9 has their words only under its older keys."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.reports.drain.model import Drain
from kschedctl.reports.model import Blocked
from kschedctl.reports.simulate.stored import blocked_of_groups, stored_entry
from kschedctl.reports.wording.sentences import join_names


def drain_entries(report: Drain) -> list[Blocked]:
    """Return the blocked workloads with their reasons."""
    if report.verdict != "no" or any(entry.cause.reason for entry in report.blocked_workloads):
        return report.blocked_workloads
    replacements = blocked_of_groups(report.blocked_workloads, report.pending, report.not_created, report.refused)
    kept = list(_kept_on_nodes(report))
    explained = {entry.workload for entry in kept}
    return [*kept, *(entry for entry in replacements if entry.cause.reason or entry.workload not in explained)]


def _kept_on_nodes(report: Drain) -> Iterator[Blocked]:
    workloads = {pod.full_name: pod.workload for pod in report.pods}
    for pod in report.treated("refuse"):
        facts = [f"{pod.full_name} has no controller", "--force would delete it permanently"]
        yield stored_entry(pod.workload, "evict", None, facts)
    for pdb in report.deadlocks:
        facts = [f"PDB {pdb.budget} blocks the eviction of {join_names(pdb.pods, 2)}", pdb.why]
        yield stored_entry(workloads[pdb.pods[0]], "evict", None, facts, pdb.next_step)
    for name in report.returning:
        setting = report.return_settings.get(name, "a toleration or spec.nodeName")
        workload = workloads.get(name, name.replace("/", "/Pod/"))
        yield stored_entry(workload, "evict", None, [f"{name} returns because of {setting}"])
