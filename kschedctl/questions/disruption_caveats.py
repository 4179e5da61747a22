"""Caveats for the failures, drains and new nodes that are tried after the main simulation."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.pods import PodRecord
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.heads import adds_nodes
from kschedctl.reports.caveats.attach_limits import attach_limits_caveat
from kschedctl.reports.caveats.expectations import expectation_caveats
from kschedctl.reports.caveats.failures import failure_caveats
from kschedctl.reports.caveats.jobs import JobCounts, failed_job_caveats, job_pod_counts, worst_job_losses
from kschedctl.reports.caveats.kinds_read import Effects
from kschedctl.reports.model import Caveat
from kschedctl.reports.scale_up.build import CLOUD_CAPACITY, unmodeled_caveats
from kschedctl.simulation.replacement import running_pod, successor
from kschedctl.whatif.changes.targets import find_nodes_to_drain
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.scenarios.checks import Check
from kschedctl.whatif.scenarios.scenario import Drainable, Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads.controllers import is_daemon, is_static


def scenario_caveats(
    cluster: Cluster, run: SimulationResult, expectations: Expectations, checks: Sequence[Check]
) -> list[Caveat]:
    """Return what the checks of a scenario assume in addition to its simulation."""
    survival = Survival(expectations.survives_nodes, expectations.survives_zones, expectations.fail_mode)
    drained = [expectations.drainable] if expectations.drainable else []
    if expectations.upgradable:
        drained.append(Drainable(expectations.upgradable.nodes, together=True))
    caveats = list(expectation_caveats(checks, run))
    for trial in filter(None, (check.with_new_nodes for check in checks)):
        effects = Effects(new_nodes=adds_nodes(trial.plan.changes))
        caveats += (c for c in cluster.pod_caveats(trial.session, (), effects) if c.may_change_answer)
        caveats += filter(None, [attach_limits_caveat(trial.world)])
    caveats += [*unmodeled_caveats(run.world.scale_up), *disruption_caveats(cluster, run, survival, drained)]
    return list({caveat.message: caveat for caveat in caveats}.values())


def disruption_caveats(
    cluster: Cluster, run: SimulationResult, survival: Survival, drained: Sequence[Drainable] = ()
) -> list[Caveat]:
    """Return the caveats of replacing the pods of any node that fails, or of the `drained` nodes."""
    session, state = run.session, run.session.cluster
    nodes = (
        run.world.nodes
        if survival.asked
        else find_nodes_to_drain(run.world, *(drain.nodes for drain in drained))
    )
    if not nodes:
        return []
    bound = (
        state.pods.records[pod] for node in nodes for pod in state.usage.pods[state.nodes.row_of[node.name]]
    )
    pods = [r for r in bound if not (r.pod.is_terminating or is_daemon(r.pod) or is_static(r.pod))]
    models = {record.pod_class.index: record.pod for record in pods if record.pod_class.controller}
    with state.fork():
        admitted = (session.admit(successor(running_pod(pod, "")), existing=True) for pod in models.values())
        replacements = [state.add_pod(pod) for pod in admitted if not isinstance(pod, Invalid)]
        caveats = cluster.pod_caveats(session, replacements, Effects(changes=True))
    return [
        *(caveat for caveat in caveats if caveat.may_change_answer),
        *failed_job_caveats(state, _job_losses(run, pods, survival, drained)),
        *(failure_caveats(run, survival, pods) if survival.asked else ()),
        *([CLOUD_CAPACITY] if cluster.autoscales and session.has_autoscaler else ()),
    ]


def _job_losses(
    run: SimulationResult, pods: Sequence[PodRecord], survival: Survival, drained: Sequence[Drainable]
) -> JobCounts:
    """Count the pods that each Job loses in the simulation and then in its worst failure or drain."""
    state = run.session.cluster
    by_node: dict[str, list[AdmittedPod]] = {}
    by_zone: dict[str, list[AdmittedPod]] = {}
    for record in pods:
        by_node.setdefault(state.nodes.names[int(state.pods.node[record.id])], []).append(record.pod)
    for node in run.world.nodes:
        if zone := node.metadata.first_label(ZONE_KEYS):
            by_zone.setdefault(zone, []).extend(by_node.get(node.name, ()))
    worst = worst_job_losses(by_node.values(), survival.nodes) | worst_job_losses(
        by_zone.values(), survival.zones
    )
    for drain in drained:
        domains = [by_node.get(node.name, ()) for node in find_nodes_to_drain(run.world, drain.nodes)]
        worst |= worst_job_losses(domains, len(domains) if drain.together else 1)
    return worst + job_pod_counts(task.pod for task in run.tasks if task.running_on)
