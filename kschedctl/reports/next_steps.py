"""General next steps for failures that have no fix verified by simulation."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from shlex import quote
from typing import Final

from kschedctl.objects.well_known import ZONE
from kschedctl.reports.model import Caveat

SHARED_VOLUME_ROLLOUT: Final = (
    "The old pod stays until the new one is ready, so a rollout completes only if both are on the same node"
)


def failure_command(failed_domains: Sequence[str], zones: Container[str | None], fail_mode: str) -> str:
    """Say how to simulate one failure of nodes, or of those names that are `zones`, to get its fixes."""
    flags = [
        f"--fail-domain {quote(f'{ZONE}={domain}')}" if domain in zones else f"--remove-node {quote(domain)}"
        for domain in failed_domains
    ]
    flags += [f"--fail-mode {fail_mode}"] if fail_mode != "gone" else []
    return f"To search for fixes, run kschedctl simulate on the same cluster and manifests with {' '.join(flags)}"


def caveat_steps(caveats: Iterable[Caveat]) -> list[str]:
    """Say what to do about the unknowns that may keep a schedulable pod from running."""
    return list(dict.fromkeys(caveat.next_step for caveat in caveats if caveat.is_open and caveat.next_step))
