"""General next steps for failures that have no fix verified by simulation."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from shlex import quote
from typing import Final

from kschedctl.objects.well_known import ZONE
from kschedctl.reports.caveats.quotas import REFUSED_BY_QUOTA
from kschedctl.reports.model import Caveat

FAILURE_ADVICE: Final = (
    "Check the spare capacity, spread constraints and volumes of the pods that cannot be rescheduled"
)

SURGE_ADVICE: Final = "Set maxSurge: 0 and maxUnavailable: 1 to complete the rollout"
QUOTA_ADVICE: Final = (
    "Raise the ResourceQuota to what is used plus what the blocked pods request, or change the pods' requests and "
    "limits to satisfy it (kubectl describe resourcequota -A shows its usage)"
)
_ADVICE_BY_CAVEAT: Final = {
    REFUSED_BY_QUOTA: QUOTA_ADVICE,
    "multi-attach": "Give each pod its own PVC, use a ReadWriteMany volume, "
    "or keep the pods that share it on one node",
    "namespace-node-selector": "Run kubectl create --dry-run=server -o yaml -f FILE on the pod. If spec.nodeSelector "
    "in the output lacks the namespace's labels, this result holds. If it has them, the pod runs only on nodes "
    "with those labels, so ask the cluster's administrator for such a node",
    "drain-blocked-by-pdb": "Do not drain yet. Ask the PDB's owner to allow a disruption. To see the options, "
    "run kschedctl drain NODE with the same -c; it is also only a simulation",
    "scheduler-differs": "Pass the cluster's KubeSchedulerConfiguration with --scheduler-config FILE",
}


def failure_command(failed: Sequence[str], zones: Container[str | None], fail_mode: str) -> str:
    """Say how to simulate one failure of nodes, or of those names that are `zones`, to get its fixes."""
    options = [
        f"--fail-domain {quote(f'{ZONE}={name}')}" if name in zones else f"--remove-node {quote(name)}"
        for name in failed
    ]
    options += [f"--fail-mode {fail_mode}"] if fail_mode != "gone" else []
    return f"To search for fixes, run kschedctl simulate on the same cluster and manifests with {' '.join(options)}"


def caveat_steps(caveats: Iterable[Caveat]) -> list[str]:
    """Say what to do about the caveats that may keep a schedulable pod from running."""
    codes = {caveat.code for caveat in caveats}
    return [text for code, text in _ADVICE_BY_CAVEAT.items() if code in codes]
