"""Advice for a topology spread that counts nodes which the pod cannot use.

By default, a zone counts even if all its nodes are tainted or cordoned. It stays empty, so maxSkew caps every other
zone. `nodeTaintsPolicy: Honor` leaves such nodes out and, unlike ScheduleAnyway, still enforces the spread.
"""

from __future__ import annotations

import json

from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.patches.json_patch import add_op, to_document
from kschedctl.objects.patches.patch_preconditions import with_preconditions
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.wording import Wording
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.losses import with_price_of_restart


def with_taint_policy(wording: Wording, pod: Pod, store: Store) -> Wording:
    """Advise `nodeTaintsPolicy: Honor` first if a required constraint of the pod lacks it."""
    constraints = _constraints_that_ignore_taints(pod.spec).values()
    if not constraints:
        return wording
    fact = "its spread ignores taints, so tainted or cordoned nodes probably still count as an empty domain"
    advice = (
        f"Set nodeTaintsPolicy: Honor in {store.workload_of(pod).full_name}. "
        "Its pods must then still spread, but only over the domains that they can use"
    )
    min_domains = max(constraint.min_domains or 1 for constraint in constraints)
    if min_domains > 1:
        advice += f". Because of minDomains, this helps only if at least {min_domains} remain"
    if store.workload_of(pod).kind == "StatefulSet":  # It may wait for the pending pod before it replaces that pod.
        advice += f". Then delete pod {pod.name}"
    advice += f". Otherwise, {wording.advice[0].lower()}{wording.advice[1:]}"
    advised = Wording(wording.reason, (*wording.evidence, fact), advice, _patch_commands(pod, store))
    return with_price_of_restart(advised, store, store.workload_of(pod))


def _constraints_that_ignore_taints(spec: PodSpec) -> dict[int, TopologySpreadConstraint]:
    """Return the required constraints that count tainted nodes, by index."""
    return {
        index: constraint
        for index, constraint in enumerate(spec.topology_spread_constraints)
        if constraint.when_unsatisfiable == "DoNotSchedule" and constraint.node_taints_policy != "Honor"
    }


def _patch_commands(pod: Pod, store: Store) -> tuple[str, ...]:
    """Return the commands that set the policy, if the pod belongs to a Deployment or StatefulSet."""
    owner = store.workload_of(pod)
    workload = store.ownership.workload(owner)
    if not isinstance(workload, Deployment | StatefulSet):
        return ()
    operations = [
        add_op("Honor", "spec", "template", "spec", "topologySpreadConstraints", index, "nodeTaintsPolicy")
        for index in _constraints_that_ignore_taints(workload.spec.template.spec)
    ]
    if not operations:
        return ()
    patch = json.dumps(with_preconditions(to_document(workload), operations), separators=(",", ":"))
    command = kubectl_command("patch", owner.kind.lower(), owner.name, "-n", pod.namespace, "--type=json", "-p", patch)
    return (command,)
