"""General next steps for failures that have no fix verified by simulation."""

from __future__ import annotations

import shlex
from collections.abc import Container, Iterable, Sequence
from typing import Final

from kschedctl.objects.well_known import ZONE
from kschedctl.reports.diagnostic.model import NextStep
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.model import Caveat, ClusterSummary

SHARED_VOLUME_ROLLOUT: Final = (
    "The old pod stays until the new one is ready, so a rollout completes only if both are on the same node"
)


def failure_command(
    failed_domains: Sequence[str], zones: Container[str | None], cluster: ClusterSummary | None, fail_mode: str
) -> str:
    """Say how to simulate one failure of nodes, or of those names that are `zones`, to get its fixes."""
    (action,) = failure_step(failed_domains, zones, cluster, fail_mode).actions
    return ": ".join([action.instruction, *action.commands])


def failure_step(
    failed_domains: Sequence[str], zones: Container[str | None], cluster: ClusterSummary | None, fail_mode: str
) -> NextStep:
    """Return `failure_command` as a step, with its command apart."""
    options = []
    for domain in failed_domains:
        options += ["--fail-domain", f"{ZONE}={domain}"] if domain in zones else ["--remove-node", domain]
    if cluster is not None and cluster.arguments is not None:
        return NextStep.untested("Search for fixes", follow_up_command(["simulate"], cluster, further_changes=options))
    options += ["--fail-mode", fail_mode] if fail_mode != "gone" else []
    return NextStep.untested(
        f"To search for fixes, simulate the same cluster, manifests and changes with {shlex.join(options)}"
    )


def caveat_steps(caveats: Iterable[Caveat]) -> list[str]:
    """Say what to do about the unknowns that may keep a schedulable pod from running."""
    return list(dict.fromkeys(caveat.next_step for caveat in caveats if caveat.is_open and caveat.next_step))
