"""A check that the components which create and schedule pods work."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.stages import Stage

CONTROL_PLANE_STALLED = register(
    "control-plane-stalled",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "The pods' scheduler or the controller manager does not work. Uncertain unless its Lease proves it.",
    "the control plane does not process new pods",
    "Check that the control plane's components run, and read their logs",
    excuse=Excuse.SHARED,
)


@runs_on(CreatedPods)
def stalled_components(created: CreatedPods) -> Iterator[Finding]:
    """Report each component that the pods need and that does not work."""
    session = created.cluster.session
    loaded = created.cluster.session.autoscaling.loaded
    if session.cluster.looked_at is None:
        return
    from kschedctl.simulation.recorded.control_plane_health import (
        controller_manager_stall,
        has_built_in_controller,
        scheduler_stall,
    )

    records = loaded_records(loaded)
    pods = {
        (record.pod_class.index, bool(record.pod.metadata.creation_timestamp)): record.pod for record in created.pods
    }
    new_pods = [pod for pod in pods.values() if not pod.metadata.creation_timestamp]
    # A change does not depend on the scheduler of pods that were pending before it.
    unbound_pods = [pod for pod in (new_pods if created.effects.changes else pods.values()) if not pod.node_name]
    profiles = tuple(session.scheduler_names)
    stalls = [
        (
            loaded.cached((scheduler_stall, name, profiles), partial(scheduler_stall, records, name, profiles)),
            [pod for pod in unbound_pods if pod.spec.scheduler_name == name],
        )
        for name in sorted({pod.spec.scheduler_name for pod in unbound_pods}.intersection(profiles))
    ]
    if owned_pods := [pod for pod in new_pods if has_built_in_controller(pod.metadata)]:
        stalls.append((loaded.cached(controller_manager_stall, lambda: controller_manager_stall(records)), owned_pods))
    for stall, needy_pods in stalls:
        if stall is not None:
            workloads = dict.fromkeys(root_owner(pod, created.session.cluster.objects) for pod in needy_pods)
            yield CONTROL_PLANE_STALLED.finding(
                f"{stall.component} has stopped working" if stall.is_proven else stall.text,
                evidence=[as_sentence(stall.text) if stall.is_proven else "", "No new pod runs without it."],
                weight=blocker_if(stall.is_proven),
                blocks=workloads if stall.is_proven else (),
                next_step=stall.next_step,
                commands=stall.commands,
                follows_state=True,
            )
