"""Word the cause for a pod whose requirements select different nodes, so that no node meets them all.

For example, the nodeSelector asks for zone a, but the pod's volume is in zone b. An `Origin` describes one such
requirement. `origin` is the requirement that the diagnosis blames, and `limit_origins` rule out the other nodes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.facts import MISPLACED_VOLUME, Origin
from kschedctl.diagnosis.causes.hint_parts import HintPart
from kschedctl.diagnosis.causes.last_resorts import NODES_OF_VOLUME
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.diagnosis.causes.steps.candidate import LastResort
from kschedctl.objects.well_known import HOSTNAME, ZONE


class ContradictingRequirements(FilterRejection, frozen=True, kw_only=True, dict=True):
    """Two requirements each select nodes, but no node satisfies both."""

    @property
    def _origins(self) -> tuple[Origin, ...]:
        return self.origin, *self.limit_origins

    @property
    def is_split(self) -> bool:
        """Whether only bound volumes conflict, as two volumes in different zones do."""
        return all(origin.bound_claim for origin in self._origins)

    @property
    def misplaced(self) -> Origin | None:
        """The volume that a StorageClass with Immediate binding has placed where the pod cannot run, if any."""
        if self.is_split:
            return None
        return next((origin for origin in self._origins if origin.immediate_class), None)

    @property
    def _blames_class(self) -> bool:
        return self.lead is not None and self.lead.code == MISPLACED_VOLUME

    @property
    def recurs(self) -> bool:
        """Whether other pods would be blocked too, as when a StorageClass keeps misplacing volumes."""
        return self.misplaced is not None or self.origin.recurs

    @property
    def _fails_alone(self) -> bool:
        """Whether no node at all has the selected label, so that the other requirements are beside the point."""
        fails_everywhere = self.origins.bystanders.union(self.main.nodes).issuperset(self.narrowing.all_nodes)
        key = self.main.cause.key
        # If a volume or another rule also names a zone, a node in the missing zone would not help.
        has_other_zone_rule = key == ZONE and any(
            limit.cause.code == CauseCode.VOLUME_TOPOLOGY or limit.cause.key in (ZONE, HOSTNAME)
            for limit in self.narrowing.limits
        )
        if not fails_everywhere or key == HOSTNAME or has_other_zone_rule:
            return False
        whole_affinity_fails = self.main.cause.code == CauseCode.NODE_AFFINITY and not key
        return whole_affinity_fails or self._is_observed(self.main)

    def symptom_text(self) -> str:
        """See `FilterRejection.symptom_text`."""
        if self._fails_alone:
            return super().symptom_text()
        are_own_rules = not any(origin.owner or origin.is_on_one_host for origin in self._origins)
        if are_own_rules or not all(origin.demand for origin in self._origins):
            return self._conflict_text
        first, *others = self.limit_origins
        if first.bound_claim and not (first.is_on_one_host or others or self.is_split):
            return f"{first.demand}, where no node matches {self.origin.requirement}"
        return f"{self.origin.demand}, but {' and '.join(origin.demand for origin in self.limit_origins)}"

    @property
    def _conflict_text(self) -> str:
        return f"no node satisfies both {self.origin.requirement} and {self.limit_text}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        if self._fails_alone:
            yield from self.origin.remarks
            return
        remarks = (remark for origin in self._origins for remark in origin.remarks)
        yield from (remark for remark in remarks if not (self._blames_class and remark.code == "ImmediateBinding"))
        if not self.lead and any(origin.bound_claim for origin in self._origins):
            yield Remark("Contradiction", "a bound volume cannot move to other nodes")
        yield from self.surroundings
        if self.is_split:
            yield Remark("SplitVolumes", "new nodes do not help")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return "no node can reach all volumes of the pod" if self.is_split else self._conflict_text

    @property
    def _may_follow_volume(self) -> bool:
        """Whether a rule of the pod conflicts with a bound volume, so that changing the rule would keep the data."""
        return not (self._fails_alone or self.is_split) and any(origin.bound_claim for origin in self._origins)

    def last_resorts(self) -> Sequence[LastResort]:
        """See `BlockCause.last_resorts`."""
        return [NODES_OF_VOLUME] if self._may_follow_volume else super().last_resorts()

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        if self._may_follow_volume:
            return "Copy the volume's data to storage that the selected nodes can reach"
        return super().alternative()

    def hint_parts(self) -> Sequence[HintPart]:
        """See `BlockCause.hint_parts`."""
        return super().hint_parts() if self._fails_alone and not self.misplaced else ()

    def hint(self) -> str:
        """Advise which requirement to change. The PV is never the one, because editing a PV does not move its disk."""
        if self._blames_class or (self._fails_alone and not self.misplaced):
            return super().hint()
        pod_rules = " and ".join(origin.requirement for origin in self._origins if not origin.bound_claim)
        if volume := self.misplaced:
            return (
                f"Change {pod_rules} to allow a node {volume.scope}. If the data is not needed, instead recreate "
                f"StorageClass {volume.immediate_class} with WaitForFirstConsumer, then PVC {volume.bound_claim} "
                "and its pod"
            )
        if not (claims := sorted({origin.bound_claim for origin in self._origins if origin.bound_claim})):
            hint = self.traced_hint or next(
                (origin.hint for origin in self.limit_origins if origin.is_on_one_host), ""
            )
            if self.main.cause.key in {limit.cause.key for limit in self.narrowing.limits} - {""}:
                # A label has one value, so a new node might not meet both either.
                return hint or f"Make {pod_rules} agree"
            return hint or f"Add a node that meets both requirements, or remove {self.origin.requirement}"
        pvcs = " and ".join(claims)
        if pod_rules:
            scope = next(origin.scope for origin in self._origins if origin.bound_claim)
            return (
                f"Change {pod_rules} to allow a node {scope}. "
                f"Or copy the data of PVC {pvcs} to storage that the pod's nodes can reach"
            )
        # The limits leave some nodes, so the place of their volume has one.
        return (
            f"Copy the data of PVC {self.origin.bound_claim} to a new PVC for a node {self.limit_origins[0].scope}, "
            "and mount the copy. Keep the old PVC until you have checked it"
        )
