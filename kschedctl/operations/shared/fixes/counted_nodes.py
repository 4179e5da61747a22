"""Report the nodes that `capacity` and `plan` have counted as a fix."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.question import FixOutcome
from kschedctl.diagnosis.advice.search.proof import restated
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.fixes.build import fix_report
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import AddNode


@best_effort
def node_fixes(
    additions: Sequence[AddNode], helps: Iterable[WorkloadKey], caveats: Sequence[Caveat], cluster: Store
) -> list[FixReport]:
    """Report new nodes that a command has counted, unless an entry of `changes` cannot describe them."""
    additions = [addition for addition in additions if addition.count]
    if not additions or any(addition.csi_node for addition in additions):
        return []
    step = ChangeStep(
        FixKind.NEW_NODE,
        f"Add {plural(sum(addition.count for addition in additions), 'node')}",
        changes=tuple(additions),
    )
    outcome = FixOutcome(
        is_blocked=any(caveat.blocks for caveat in caveats),
        depends_on_order=any(caveat.code == "order-dependent" for caveat in caveats),
    )
    return [fix_report(restated(step, helps, Definitions(ManifestSet(), cluster), outcome))]
