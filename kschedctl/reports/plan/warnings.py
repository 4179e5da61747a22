"""What the reader must know before draining, adding or removing nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.blocked import short_title
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.model import EvictedVictim

_SURVIVE_TODAY: Final = ["--survive", "today"]


def preemption_warnings(victims: Sequence[EvictedVictim]) -> Iterator[str]:
    """Name the running pods that are preempted, and those of them that do not come back."""
    if len(victims) == 1:
        yield f"The running pod {victims[0].pod} would be preempted."
    elif victims:
        workloads = join_names(list(dict.fromkeys(short_title(victim.workload) for victim in victims)), 2)
        yield f"{plural(len(victims), 'running pod')} of {workloads} would be preempted."
    if lost := [victim.pod for victim in victims if not (victim.recreated or victim.rolled)]:
        yield f"No controller recreates {join_names(lost, 2)}."


def safe_plan_command(words: Sequence[str], output: Sequence[str], cluster: ClusterSummary) -> str:
    """Return the command that selects the recommended plan, with the options for some `output`."""
    selection = [] if _SURVIVE_TODAY in (cluster.arguments or ()) else _SURVIVE_TODAY
    return follow_up_command(words, cluster, further_changes=[*selection, *output], has_changes=True)
