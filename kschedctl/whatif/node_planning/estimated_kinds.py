"""The kinds of the pods that a search moves. Asking the scheduler about one would cost as much as a simulation."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.cycle.ordinary_rules import SelectedClasses, SpreadRule
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import FREE_RESOURCES_START, ResourceFormula
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.objects.selectors import Selector, SelectorError, parse_label_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.session import Session, as_unbound
from kschedctl.whatif.arrays.pod_kinds import PodKind, PodKinds, Spread, Term
from kschedctl.whatif.node_planning.pending_forecast import ScoringPreferences

_MAX_AVOIDED_PODS: Final = 256
"""More pods are on most nodes anyway, so a preference against them is not worth counting them in every step."""


class EstimatedKinds(PodKinds):
    """Reads the kinds of some `pods`, which are named by their positions. Other pods only take capacity."""

    def __init__(self, session: Session, pods: Sequence[PodRecord], is_present: Mask) -> None:
        super().__init__(session)
        self._is_present = is_present
        self._positions = np.full(len(self.cluster.pods.pod_class), -1)
        self._positions[[pod.id for pod in pods]] = np.arange(len(pods))

    def estimate(self, pod: PodRecord, usable: Mask) -> PodKind:
        """Return the kind of a pod that could use some nodes if they were empty. It always has a formula."""
        kind = self.read(as_unbound(pod), usable)
        if kind.formula is None:
            kind = self._stand_in(kind.pod, usable)
        if kind.has_images and (image_scores := self.image_scores(kind, self._is_present)) is not None:
            kind.scores = image_scores if kind.scores is None else kind.scores + image_scores
        kind.hard = [replace(spread, pods=self._among_ours(spread.pods)) for spread in kind.hard]
        kind.soft = [replace(own, pods=self._among_ours(own.pods)) for own in kind.soft if _is_few(own.pods)]
        terms = (term for term in kind.terms if term.weight is None or _is_few(term.pods))
        kind.terms = [replace(term, pods=self._among_ours(term.pods)) for term in terms]
        return kind

    def _among_ours(self, ids: Ints) -> Ints:
        positions = self._positions.take(ids)
        return positions[positions >= 0]

    def _stand_in(self, pod: PodRecord, usable: Mask) -> PodKind:
        """Keep of a pod that needs the plugins only its requests, and the filters that keep it from other pods."""
        pod_class = pod.pod_class
        anti_affinity = pod_class.terms.required_anti
        terms = [Term(own.topology_key, self._matching(own.selector, pod), None) for own in anti_affinity]
        if pod_class.ports:
            terms.append(Term(HOSTNAME, self.pods_of([pod_class.index]), None))
        hard = []
        for constraint in pod.pod.spec.topology_spread_constraints:
            if constraint.when_unsatisfiable == DO_NOT_SCHEDULE:
                with suppress(SelectorError):  # the simulation reports it
                    selector = parse_label_selector(constraint.label_selector)
                    selected = SelectedClasses(selector, (pod.namespace,))
                    rule = SpreadRule(constraint, selected, selector.matches(pod.pod.labels), is_optional=False)
                    hard.append(Spread(rule, self._matching(selector, pod), usable))
        return PodKind(pod, self._formula_of_requests(pod), usable, hard=hard, terms=terms)

    def _matching(self, selector: Selector, pod: PodRecord) -> Ints:
        return self.pods_of(self.cluster.pods.classes.matching_indexes(selector, (pod.namespace,)))

    def _formula_of_requests(self, pod: PodRecord) -> ResourceFormula:
        classes = self.cluster.pods.classes
        requests = classes.requests[pod.pod_class.index].tolist()
        cpu, memory = classes.non_zero[pod.pod_class.index].tolist()
        profile = ScoringPreferences.from_pod(self.session, pod)
        return ResourceFormula(
            [(FREE_RESOURCES_START + column, amount) for column, amount in enumerate(requests) if amount],
            (abs(profile.fit_weight), cpu, memory),
            (profile.balance_weight, requests[CPU], requests[MEMORY]),
            is_most_allocated=profile.fit_weight < 0,
            is_relative=profile.relative_balance,
        )


def _is_few(pods: Ints) -> bool:
    return len(pods) <= _MAX_AVOIDED_PODS
