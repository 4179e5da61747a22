"""How far admission lets a workload scale, whatever the nodes have free."""

from __future__ import annotations

from bisect import bisect_left

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.request import AdmissionRequest, AdmissionResponse, Admitted, Refused, Undecided
from kschedctl.control_plane.workloads import replica_count
from kschedctl.control_plane.workloads.replica_sets import current_replica_set
from kschedctl.control_plane.workloads.workload import ReplicatedWorkload
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.simulation.session import Session
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.whatif.changes.replicas import ReplicaSource


class ReplicaLimit:
    """Asks for higher replica counts. One is out of reach only if both `kubectl scale` and an update are refused."""

    def __init__(self, session: Session, replicas: ReplicaSource) -> None:
        source = replicas.source
        self._control = session.admission_control
        self._pods_per_set = replicas.pods_per_set
        self._workload = None
        self._current_count = 0
        self._replica_set = None
        if isinstance(source, ReplicatedWorkload) and embedded_template_path(source) is None:
            self._workload = source
            if (live := session.cluster.objects.find(type(source), source.name, source.namespace)) is not None:
                self._current_count = replica_count(live) or 0
        if isinstance(source, Deployment):
            self._replica_set = current_replica_set(source, session.cluster.objects.all(ReplicaSet).values())

    def max_sets(self, limit: int) -> int:
        """Return how many more sets are admitted, up to a limit."""
        if not self.refusal(limit):
            return limit
        return bisect_left(range(1, limit), True, key=lambda sets: bool(self.refusal(sets)))

    def refusal(self, sets: int) -> tuple[RuleViolation, ...]:
        """Return why this many more sets are refused, if they are."""
        response = self._best_response(sets)
        return response.reasons if isinstance(response, Refused) else ()

    def doubts(self, sets: int) -> tuple[RuleViolation, ...]:
        """Return why they may be refused."""
        response = self._best_response(sets)
        violations = response.request.violations if isinstance(response, Undecided) else ()
        return tuple(replace(violation, kind="scaling") for violation in violations)

    def _best_response(self, sets: int) -> AdmissionResponse | None:
        if (workload := self._workload) is None or not sets:
            return None
        count = self._current_count + sets * self._pods_per_set
        scaled = replace(workload, spec=replace(workload.spec, replicas=count))
        response = self._control.admit(AdmissionRequest.write(scaled, workload, subresource="scale"))
        if not isinstance(response, Admitted):
            update = self._control.admit(AdmissionRequest.write(scaled, workload))
            response = response if isinstance(update, Refused) else update
        if self._replica_set is None or isinstance(response, Refused):
            return response
        scaling = self._control.admit(AdmissionRequest.replica_set_scaling(self._replica_set, count, workload))
        return response if isinstance(scaling, Admitted) else scaling
