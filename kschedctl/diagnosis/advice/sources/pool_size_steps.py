"""Propose a larger node count if the user replaces a node pool, and the new pool is too small.

For example, the user moves pool `general` to three larger nodes, and some pods no longer fit. The proposal is four of
those nodes. Adding nodes of the old type would defeat the purpose of the move.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace as replace_change
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.text.phrases import plural
from kschedctl.whatif.changes.replace_pool import ReplacePool, merge_replacements
from kschedctl.whatif.changes.targets import RemovedNodeError
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance

_RUNS_FOR_SEARCH: Final = 6


def pool_size_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose the fewest nodes that fit the pods, and then one or two spare nodes more, or one more for each zone."""
    changes = merge_replacements(failures.spec.changes)
    for change in changes:
        if not isinstance(change, ReplacePool) or trials.runs_left <= _RUNS_FOR_SEARCH:
            continue
        from kschedctl.whatif.node_planning.pool_options import PoolOptions
        from kschedctl.whatif.node_planning.replacement_search import ReplacementSearch  # slow to import

        without_count = replace_change(change, count=None)
        spec = replace(failures.spec, changes=[without_count if other is change else other for other in changes])
        options = PoolOptions(failures.session, trials.question.options, spec, without_count)
        current_count = len(options.members) if change.count is None else change.count
        pool_type = options.types.get(change.node_type)
        trials.spend(_RUNS_FOR_SEARCH)
        try:
            result = ReplacementSearch(options, FailureTolerance()).fewest_nodes(change.node_type)
        except RemovedNodeError:
            # The search also tries smaller pools, which can lack a node that a later change names.
            needed_count = current_count
        else:
            if not result.fits:
                continue
            needed_count = result.change.count or 0
        spares = (0, 1, 2, len(options.pool.zones_for(pool_type)))
        counts = {max(needed_count, current_count) + spare for spare in spares} - {current_count}
        for count in sorted(counts):
            if count <= options.max_count(pool_type):
                text = f"Give pool {change.pool} {plural(count, f'{change.node_type} node'.strip())}"
                yield (ChangeStep(FixKind.NEW_NODE, text, changes=(replace_change(change, count=count),)),)
