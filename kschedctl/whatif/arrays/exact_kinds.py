"""The kinds of the pods whose scheduling a lane can repeat exactly."""

from __future__ import annotations

from functools import cached_property
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.options import Sampling
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import ResourceTable
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.selectors import Selector
from kschedctl.simulation.session import Session, as_unbound
from kschedctl.whatif.arrays.pod_kinds import PodKind, PodKinds
from kschedctl.whatif.arrays.rule_table import RuleTable
from kschedctl.whatif.arrays.undecided import UndecidedError

_SHARED_MODES: Final = frozenset(("ReadWriteMany", "ReadOnlyMany"))


class ExactKinds(PodKinds):
    """Reads each kind when a lane first needs it. The pods are those of the scheduler's table, and have its ids.

    Attributes:
        hosts: int64 (P,), the row of each pod's node, or -1.
        rules: The kinds so far. Its pod P + i is the terminating predecessor of the pod i.

    Raises:
        UndecidedError: The scheduler does not decide by the formulas for ordinary pods.
    """

    def __init__(self, session: Session) -> None:
        super().__init__(session)
        cluster = self.cluster
        scheduler = session.scheduler
        if not self.has_formulas or scheduler.configuration.extenders:
            raise UndecidedError("the scheduler's profile")
        if scheduler.options.sampling is not Sampling.OFF or cluster.nominations:
            raise UndecidedError("sampling or a nomination")
        if ResourceTable.for_cluster(cluster) is None:
            raise UndecidedError("the amounts of a resource")
        self.hosts = cluster.pods.node.copy()
        self.rules = RuleTable(cluster, self.framework, np.arange(len(self.hosts)))
        self._kinds: dict[int, PodKind] = {}
        self._pods_below: dict[int, Ints] = {}
        self._new_claims: dict[object, int] = {}

    def pods_below(self, priority: int) -> Ints:
        """Return the bound pods that have a lower priority."""
        if priority not in self._pods_below:
            self._pods_below[priority] = np.flatnonzero((self._priorities < priority) & (self.hosts >= 0))
        return self._pods_below[priority]

    @cached_property
    def _priorities(self) -> Ints:
        return np.array([record.priority for record in self.cluster.pods.records[: len(self.hosts)]], np.int64)

    @cached_property
    def rows_by_name(self) -> Ints:
        """The rows in the order of their nodes' names, int64 (N,), in which ties are broken."""
        names = self.cluster.nodes.names
        return np.array(sorted(range(len(names)), key=names.__getitem__), np.int64)

    def of(self, pod: int) -> PodKind:
        """Return the kind of a pod, and enter it in the `rules`.

        Raises:
            UndecidedError: Scheduling it changes more than what its node has free.
        """
        record = self.cluster.pods.records[pod]
        if (kind := self._kinds.get(record.pod_class.index)) is None:
            kind = self._kinds[record.pod_class.index] = self._new_kind(as_unbound(record))
        return kind

    def _new_kind(self, pod: PodRecord) -> PodKind:
        self._require_no_side_effects(pod)
        kind = self.read(pod)
        for spread in (*kind.hard, *kind.soft):
            self._require_lasting_labels(spread.rule.pods.selector)
        # A pod counts for an affinity term until it is gone.
        terms = [replace(term, pods=np.concatenate([term.pods, term.pods + len(self.hosts)])) for term in kind.terms]
        if kind.formula:
            self.rules.add(replace(kind, terms=terms), self.pods_of([pod.pod_class.index]))
        return kind

    def _require_no_side_effects(self, pod: PodRecord) -> None:
        spec = pod.pod.spec
        cluster = self.cluster
        is_extended = cluster.objects.has_any(DeviceClass) and any("/" in name for name in pod.pod_class.requests)
        if is_extended or pod.pod_class.has_own_claims or spec.pod_group or spec.scheduling_gates:
            raise UndecidedError("a device, an ephemeral volume, a pod group or a gate")
        framework = self.session.scheduler.framework(spec.scheduler_name)
        if framework is None or not framework.has_plugin("PodTopologySpread"):
            raise UndecidedError("another scheduler")
        is_batching = self.session.scheduler.configuration.gates.enabled("OpportunisticBatching")
        if is_batching and framework.plugin("PodTopologySpread").signature(pod, cluster) is not None:
            raise UndecidedError("opportunistic batching")
        for term in (*pod.pod_class.terms.required, *pod.pod_class.terms.required_anti):
            self._require_lasting_labels(term.selector)
        if spec.claim_names:
            self._require_independent_claims(pod)

    def _require_independent_claims(self, pod: PodRecord) -> None:
        """Rule out the PVCs through which the node of one pod decides anything for another."""
        storage = ClusterStorage.of(self.cluster)
        for use in claim_uses(pod.pod):
            if (claim := storage.catalog.claims.get(use.key)) is None:
                raise UndecidedError("a missing PVC")
            has_others = any(other != pod.id for other in storage.volume_users.pods_using(use.key))
            if has_others and _SHARED_MODES.isdisjoint(claim.spec.access_modes):
                raise UndecidedError("a shared PVC")
            if not claim.spec.volume_name:
                is_shared = len(self.pods_of([pod.pod_class.index])) > 1
                if is_shared or self._has_unclaimed_volumes or self._new_claims.setdefault(use.key, pod.id) != pod.id:
                    raise UndecidedError("a PVC that is yet to be bound")

    @cached_property
    def _has_unclaimed_volumes(self) -> bool:
        return any(
            volume.spec.claim_ref is None for volume in ClusterStorage.of(self.cluster).catalog.volumes.values()
        )

    def _require_lasting_labels(self, selector: Selector) -> None:
        if any(requirement.key in self.cluster.copied_labels for requirement in selector.requirements):
            raise UndecidedError("a selector of labels that a pod gets from its node")
