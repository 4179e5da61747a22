"""Doubt the losses and drains in which the scheduler must preempt a pod that an admission policy protects.

The denial leaves the preemptor pending. That is uncertain, because the scheduler may choose other victims.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.admission.webhook_rules import covers
from kschedctl.control_plane.apiserver.request import SCHEDULER, AdmissionRequest, Undecided
from kschedctl.diagnosis.findings.checks.admission import write_findings
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.subjects import Disruptions
from kschedctl.objects.admission_policies import ValidatingAdmissionPolicy

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.whatif.risks.disruption import Disruption


@runs_on(Disruptions)
def denied_preemptions(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the first such disruption. It is tried again here, because the fork of its trial is gone."""
    settled = disruptions.result.simulator
    if not (disruptions.survival.is_required or disruptions.drains):
        return
    if (priority := _lowest_protected_priority(disruptions.result.api_state)) is None:
        return
    from kschedctl.parallel import side_results  # few clusters have such a policy

    preemptor_nodes = {record.pod.node_name for record in disruptions.displaced if record.priority > priority}
    for disruption in _disruptions(disruptions) if preemptor_nodes else ():
        if preemptor_nodes.isdisjoint(disruption.nodes(settled)):
            continue
        # The first trial has already reported its waits.
        with side_results.collecting(), disruption.trial(settled) as result:
            responses = list(result.api_state.objections)
        doubts = [_as_doubt(each.request) for each in responses if each.request.sender == SCHEDULER]
        for finding in write_findings(doubts):
            cause = f"After {disruption.title}, the scheduler would have to preempt that pod."
            yield replace(finding, evidence=(cause, *finding.evidence))
        if doubts:
            return


def _lowest_protected_priority(api_state: ApiState) -> int | None:
    """Return the lowest priority of the pods that the scheduler may not be allowed to delete."""
    matches = filter(None, (policy.spec.match_constraints for policy in api_state.all(ValidatingAdmissionPolicy)))
    if not any(covers(rule, "DELETE", "", "pods") for match in matches for rule in match.resource_rules):
        return None
    assert api_state.session is not None
    admit = api_state.session.admission_control.admit
    pods = sorted((pod for pod in api_state.pods if pod.spec.node_name), key=lambda pod: pod.priority)
    for pod in pods:
        if pod.priority == pods[-1].priority:
            break
        if admit(AdmissionRequest.pod_deletion(pod, api_state.workload_of(pod), SCHEDULER)).request.violations:
            return pod.priority
    return None


def _disruptions(disruptions: Disruptions) -> Iterator[Disruption]:
    """A scan of all risks tries the zones too."""
    from kschedctl.whatif.risks.disruption import Disruption, FailureUnit
    from kschedctl.whatif.risks.effects import DisruptionKind
    from kschedctl.whatif.risks.loss_simulator import possible_losses

    tolerance = disruptions.survival
    zones = tolerance.zones or int(disruptions.restarted is not None)
    for unit, count in ((FailureUnit.NODES, tolerance.nodes), (FailureUnit.ZONES, zones)):
        losses = possible_losses(disruptions.result.simulator, unit, count, tolerance.unreached) if count else ()
        yield from (loss.disruption(tolerance.mode) for loss in losses)
    for drain in disruptions.drains:
        names = tuple(node.name for node in disruptions.nodes_of(drain))
        for targets in [names] if drain.together and drain is not disruptions.upgrade else zip(names, strict=True):
            yield Disruption(DisruptionKind.DRAIN, targets)


def _as_doubt(request: AdmissionRequest) -> Undecided:
    violations = tuple(replace(violation, is_certain=False) for violation in request.violations)
    return Undecided(replace(request, violations=violations))
