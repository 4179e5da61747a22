"""Explain why a ResourceQuota rejects pods.

The API server's message is about one pod, such as `requested: requests.cpu=1, used: 4, limited: 4`. The cause adds how
much all the rejected pods need together, and why they need more than before: more replicas, the surge pod of a
rollout, or the defaults of a LimitRange.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Self

from msgspec.structs import replace

from kschedctl.control_plane.admission.object_quota import REPLICA_SET_COUNT
from kschedctl.control_plane.admission.quota import (
    STORED_PODS,
    QuotaShortage,
    matches_scopes,
    recorded_shortages,
    total_usage,
)
from kschedctl.control_plane.admission.refusal_wording import overhead_evidence, quota_shortage_text
from kschedctl.control_plane.admission.refused_fields import ADD_LIMIT_RANGE
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.deployment import resolve_fenceposts
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.diagnosis.causes.base import BlockedWorkload, Remark
from kschedctl.diagnosis.causes.stages.admission import AdmissionDenied
from kschedctl.diagnosis.causes.stages.default_limits import charged_default, containers_phrase, explicit_limit_advice
from kschedctl.diagnosis.causes.stages.quota_demand import QuotaDemand, limits_exceeded_at_peak, quota_demand
from kschedctl.diagnosis.causes.stages.surplus_replicas import surplus_remark, surplus_remark_in
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.unstarted_pods import holders_remark, unstarted_pods
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.core import LimitRange
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, Quantity
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.reporting.wording import Wording, describe_command
from kschedctl.objects.text.phrases import as_sentence, lower_first, plural
from kschedctl.objects.text.units import format_distinct_amounts, format_quantity
from kschedctl.products.sidecar_injectors import injector_of
from kschedctl.simulation.pods.tracked_pod import PodOrigin, quota_blocked_pods
from kschedctl.simulation.quota import multiply
from kschedctl.simulation.recorded.records import Records, loaded_records
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.pod_creation import is_only_stored

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.stages.base import SettledState
    from kschedctl.whatif.simulate import SimulationResult


class QuotaExceeded(AdmissionDenied, frozen=True, kw_only=True):
    """A ResourceQuota is too low, or demands requests or limits that the pods lack.

    Attributes:
        totals: The limits that are too low, with what all the blocked pods request.
        background: Sentences on why the pods need more than the quota was sized for.
        side_issues: The sentences of `background` that the default view leaves out, since they change nothing.
        too_large: The resource of which no node has enough for one pod, so that no quota helps.
        states_growth: Whether `background` gives the earlier number of replicas.
        used_today: The usage in the input of the first exceeded limit, if simulated pods have added to it since.
        own_limit: The advice to replace a LimitRange default, if that makes a higher quota unnecessary.
        unstarted: The remark on pods that cannot start, if the quota would be enough without them.
        surplus: The remark on a StatefulSet's surplus pods, if the quota would be enough without them.
    """

    rule_kind = "ResourceQuota"

    field: str = "spec.hard"
    totals: tuple[QuotaShortage, ...] = ()
    background: tuple[str, ...] = ()
    side_issues: tuple[str, ...] = ()
    too_large: str = ""
    states_growth: bool = False
    used_today: Quantity | None = None
    own_limit: str = ""
    unstarted: Remark | None = None
    surplus: Remark | None = None

    def in_cluster(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Return a copy that knows how much quota the rejected pods need together, and why they need it."""
        if self.reason.unset_fields:
            return super().in_cluster(entry, cluster)
        shortages = self._shortages or _current_shortages(entry, cluster.session)
        cause = replace(self, reason=replace(self.reason, shortages=shortages))
        totals = cause._totals(entry, cluster)
        demand = list(_demand_remarks(entry, cluster))
        if any(limit.name == REPLICA_SET_COUNT for limit in shortages):
            text = "each new template needs a ReplicaSet, and the old ones that revisionHistoryLimit keeps count too"
            demand = [Remark("Revision", text)]
        background = [as_sentence(remark.text) for remark in demand]
        # If the quota is already overdrawn, or is less than one pod needs, it hardly matters what else is charged.
        is_overdrawn = any(limit.used > limit.hard for limit in shortages[:1])
        holds_no_pod = any(limit.requested > limit.hard for limit in shortages[:1])
        surge = [as_sentence(remark.text) for remark in demand if remark.code == "Surge"]
        side_issues = surge if is_overdrawn or holds_no_pod else []
        too_large = ""
        if entry.pod is not None:
            ranges = cluster.session.cluster.objects.all(LimitRange).values()
            own_ranges = [limit_range for limit_range in ranges if limit_range.namespace == self.workload.namespace]
            if defaults := defaults_text([total.name for total in totals], entry.pod.spec, own_ranges):
                background.insert(0, f"{defaults}.")
                side_issues += background[:1] if is_overdrawn else ()
            if excess := next(excess_requests(entry.pod.spec, cluster.session), None):
                too_large, allocatable = excess
                background = [f"The pod is also too large for every node: the largest has {allocatable} {too_large}."]
            if totals and entry.pod.spec.runtime_class_name:
                admitted = cluster.session.admit(entry.pod)
                spec = entry.pod.spec if isinstance(admitted, AdmissionRejection) else admitted.spec
                overhead = overhead_evidence(totals[0].name, spec)
                background += overhead
                side_issues += overhead if is_overdrawn or too_large else ()
        used_today = None
        if shortages and not (too_large or holds_no_pod):
            if _counts_pods_of_failed_node(shortages[0], entry, cluster):
                background.append(
                    f"The pods of an unreachable node count for {STORED_PODS} until its Node is deleted."
                )
            else:
                used_today = self._usage_today(shortages[0], cluster)
        states_growth = not too_large and any(remark.code == "Growth" for remark in demand)
        cause = replace(
            cause,
            totals=totals,
            background=tuple(background),
            side_issues=tuple(side_issues),
            too_large=too_large,
            states_growth=states_growth,
            used_today=used_today,
        )
        if too_large:
            return cause
        if surplus := _surplus_remark(entry, cluster):
            return cause.with_surplus_pods(surplus)
        return cause._with_remaining_pods(entry, cluster).with_unstarted_pods(cluster.session, cluster.records)

    def with_surplus_pods(self, remark: Remark) -> Self:
        """Return a copy that blames a StatefulSet's surplus pods, and not the size of the quota."""
        background = (as_sentence(remark.text),)
        return replace(self, surplus=remark, background=background, states_growth=False, hint_comes_first=True)

    def with_unstarted_pods(self, session: Session, records: Records) -> Self:
        """Return a copy that blames the pods that cannot start, if all rejected pods would fit without them."""
        namespace = self.workload.namespace
        quotas = session.quotas.quotas_in(namespace)
        quota = next((quota for quota in quotas if workload_key(quota) == self.reason.blocker), None)
        if quota is None:
            return self
        pods = (session.find(namespace, pod.name) for pod in records.store.pods_in(namespace))
        unstarted = unstarted_pods(filter(None, pods), records, self.workload)
        holders = [pod for pod in unstarted if matches_scopes(quota, pod.record.pod)]
        held = total_usage(quota, (pod.record.pod for pod in holders))
        are_met = [limit.used + limit.requested <= limit.hard + held.get(limit.name, ZERO) for limit in self.totals]
        if not (holders and are_met and all(are_met)):
            return self
        name = self.totals[0].name
        amount = f"{format_quantity(name, str(held[name]))} of that quota's {name}"
        remark = holders_remark(holders, amount, name, records.store)
        background = (as_sentence(remark.text), *self.background)
        return replace(self, unstarted=remark, background=background, hint_comes_first=True)

    def _usage_today(self, limit: QuotaShortage, cluster: SettledState) -> Quantity | None:
        """Return the usage in the input, if the simulation has added to it before the quota refused a pod."""
        if cluster.result is None:
            return None
        ledger = cluster.result.base_session.quotas
        for quota in ledger.quotas_in(self.workload.namespace):
            used = ledger.used(quota).get(limit.name, limit.used)
            if workload_key(quota) == self.reason.blocker and used < limit.used:
                return used
        return None

    def _with_remaining_pods(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Return a copy whose advice also covers the pods that the workload's rollout has not requested yet."""
        store = _existing_objects(cluster)
        workload = store.ownership.workload(entry.workload)
        if entry.pod is None or not isinstance(workload, Deployment | StatefulSet | DaemonSet):
            return self
        demand = quota_demand(workload, entry.pod, max(entry.pod_count, 1), self._shortages, store, cluster.session)
        if demand is None:
            return self
        own_limit = explicit_limit_advice(workload, demand, cluster.session)
        totals = self._totals_at_peak(demand, cluster.session) if demand.old_pods else self.totals
        return replace(self, totals=totals, own_limit=own_limit)

    def _totals_at_peak(self, demand: QuotaDemand, session: Session) -> tuple[QuotaShortage, ...]:
        """Return `totals`, raised wherever a later step of the rollout needs more of the same quota."""
        totals = {limit.name: limit for limit in self.totals}
        blocker = self.reason.blocker
        for quota, peak in limits_exceeded_at_peak([demand], session):
            is_higher = peak.name not in totals or peak.requested > totals[peak.name].requested
            if is_higher and blocker and blocker.name == quota.name:
                totals[peak.name] = peak
        return tuple(totals.values())

    @property
    def _shortages(self) -> tuple[QuotaShortage, ...]:
        """The limits that one more pod exceeds, from the simulation or else from the API server's message."""
        return self.reason.shortages or recorded_shortages(self.reason.server_message or self.reason.text)

    def _totals(self, entry: BlockedWorkload, cluster: SettledState) -> tuple[QuotaShortage, ...]:
        """Return the exceeded limits of the quota, each with what all the rejected pods request together.

        Workloads compete for a quota, so the pods of all workloads count if the simulation has them. Otherwise one
        pod's request is multiplied by the number of this workload's blocked pods.
        """
        blocker = self.reason.blocker
        if cluster.result is not None and not entry.during and blocker:
            if "quota" not in cluster.cache:
                pods = quota_blocked_pods(cluster.result.unscheduled)
                cluster.cache["quota"] = cluster.session.quotas.exceeded_limits(pods)
            limits = [
                limit
                for quota, limit in cluster.cache["quota"]
                if quota.namespace == blocker.namespace and quota.name == blocker.name
            ]
            if limits:
                return tuple(limits)
        return tuple(for_pods(limit, max(entry.pod_count, 1)) for limit in self._shortages)

    @property
    def _quota_title(self) -> str:
        blocker = self.reason.blocker
        is_known = blocker and blocker.kind == self.rule_kind
        return blocker.in_words if blocker and is_known else f"a ResourceQuota in namespace {self.workload.namespace}"

    @property
    def words(self) -> Wording:
        """The explanation, with one exceeded limit in the headline and the other limits as evidence.

        A wording that came with the reason is used only if it is a finding's, which names the workload itself.
        """
        given = self.reason.wording
        if given and given.names_workload:
            return given
        if self.reason.unset_fields:
            return self._missing_fields_wording()
        if not (shortages := self._shortages):
            command = describe_command("ResourceQuota", self.workload.namespace)
            advice = "Find the limit that is reached, and ask the quota's owner to raise it"
            return Wording(f"its new pods exceed {self._quota_title}", self.background, advice, (command,))
        totals = self.totals or shortages
        headline_limit = next(
            (limit for limit in shortages if limit.name == f"requests.{self.too_large}"), shortages[0]
        )
        headline = quota_shortage_text(self._quota_title, headline_limit)
        if headline_limit.used + headline_limit.requested <= headline_limit.hard:  # it was raised, but too little
            headline_limit = next((limit for limit in totals if limit.name == headline_limit.name), headline_limit)
            hard, used, requested = headline_limit.formatted_amounts
            headline = (
                f"{self._quota_title} caps {headline_limit.name} at {hard}, with {used} used, "
                f"and the missing pods need {requested}"
            )
        # What is used when the quota refuses a simulated pod is a figure that the reader finds nowhere.
        used_today = None if self.surplus else self.used_today
        other_limits = []
        asides = []  # The default view omits the total, because the advice already has the needed amount.
        for limit in totals:
            hard, used, requested = limit.formatted_amounts
            if limit.name != headline_limit.name:
                usage = f"with {used} used" if used_today is None else "which the new pods would exceed too"
                other_limits.append(f"The quota also caps {limit.name} at {hard}, {usage}.")
                continue
            if used_today is not None:
                headline = _rising_usage_text(self._quota_title, limit, used_today)
            if limit.requested != headline_limit.requested:
                asides.append(f"Together, the rejected pods need {requested} more.")
        advice = increase_advice(
            self._quota_title, {limit.name: str(limit.used + limit.requested) for limit in totals}
        )
        if self.too_large:
            advice = (
                f"Lower the {self.too_large} request. If it is right, the pod needs a larger node and a higher quota"
            )
        return Wording(
            headline,
            (*self.background, *asides, *other_limits),
            advice,
            asides=(*asides, *self.side_issues),
        )

    def stated_changes(self) -> list[str]:
        """Return the path of `replicas` if the evidence mentions their growth, so that a report does not repeat it."""
        return ["/spec/replicas"] if self.states_growth else []

    def _missing_fields_wording(self) -> Wording:
        """Explain that containers lack requests or limits that the quota counts. A higher quota would not help."""
        names = list(dict.fromkeys(self.reason.unset_fields))
        fields = ", ".join(names)
        is_long_list = len(names) > 2
        containers = self.reason.unset_in or "a container"
        advice = f"Set {'those fields' if is_long_list else fields} on every container and init container"
        evidence: tuple[str, ...] = ("Such a quota rejects these pods even if it is not used up.",)
        if container := self._injected_container or self._injected_sidecar():
            containers = f"the injected container {container}"
            evidence = self.reason.wording.evidence[:1] if self.reason.wording else evidence
            advice = f"Set requests and limits for {container} in its injector's settings"
            if injector := injector_of(container):
                keys = ", ".join([*injector.request_annotations.values(), *injector.limit_annotations.values()])
                advice = f"Annotate the pod template with {keys}"
        if is_long_list:
            evidence = (f"Every container must specify {fields}.", *(evidence if container else ()))
        required = "requests and limits" if is_long_list else " and ".join(names)
        return Wording(
            f"{self._quota_title} requires {required}, missing in {containers}",
            evidence,
            f"{advice}, or add a LimitRange with defaults to the namespace",
            alternative=ADD_LIMIT_RANGE,
        )

    def _injected_sidecar(self) -> str:
        """Return the container that lacks the fields, if it is the only one and a simulated injector adds it."""
        if len(self.reason.unset_containers) != 1:
            return ""
        (name,) = self.reason.unset_containers
        is_own = self.pod is None or any(container.name == name for container in self.pod.spec.all_containers)
        return name if injector_of(name) and not is_own else ""

    def shared_text(self) -> str:
        """See `BlockCause.shared_text`."""
        return "" if self.reason.unset_fields else f"its new pods exceed {self._quota_title}"

    def key(self) -> str:
        """Return a key that groups workloads by quota, but separates missing fields from exceeded limits."""
        return f"{super().key()} {bool(self.reason.unset_fields)}"

    def own_settings(self) -> Iterator[Setting]:
        """Yield what holds the quota in vain, if anything does, before the quota itself."""
        yield from self._holders.settings if self._holders else ()
        if not self.surplus:  # otherwise the quota is enough for all that the workload asks for
            yield from super().own_settings()

    @property
    def _holders(self) -> Remark | None:
        return self.surplus or self.unstarted

    def candidates(self) -> Iterator[CandidateStep]:
        """Also delete the Jobs or the surplus pods that hold the quota in vain."""
        yield from self._holders.candidates if self._holders else ()
        yield from super().candidates()

    def hint(self) -> str:
        """Advise what the workload's owner can do alone, if anything, and then a higher quota."""
        if self._holders:
            return self._holders.hint
        advice = self.reason.next_step or self.words.advice
        return f"{self.own_limit}. Otherwise, {lower_first(advice)}" if self.own_limit else advice

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return list(self._holders.commands) if self._holders else super().hint_commands()


def _rising_usage_text(quota_title: str, total: QuotaShortage, used_today: Quantity) -> str:
    """Compare a limit with the usage of today, and with the usage if all new pods were admitted."""
    amounts = (total.hard, used_today, total.used + total.requested)
    if total.name.endswith(("memory", "storage")):  # A sum of quantities has an odd unit, such as 38400Mi.
        hard, today, needed = format_distinct_amounts("memory", [amount.value() for amount in amounts])
    else:
        hard, today, needed = (format_quantity(total.name, str(amount)) for amount in amounts)
    return f"{quota_title} caps {total.name} at {hard}, but usage would rise from {today} to {needed}"


def causes_with_unstarted_pods(result: SimulationResult) -> dict[WorkloadKey, QuotaExceeded]:
    """Return the cause of each workload of a simulation whose quota is held by unstarted or surplus pods."""
    session = result.session
    exceeded = session.quotas.exceeded_limits(quota_blocked_pods(result.unscheduled))
    reasons = {pod.workload: pod.blocked for pod in result.unscheduled if pod.blocked and pod.blocked_by_quota}
    causes = {}
    for key, reason in reasons.items():
        totals = tuple(limit for quota, limit in exceeded if workload_key(quota) == reason.blocker)
        cause = QuotaExceeded(code=str(reason.code), workload=key, reason=reason, totals=totals)
        if surplus := surplus_remark_in(result, key):
            causes[key] = cause.with_surplus_pods(surplus)
        else:
            causes[key] = cause.with_unstarted_pods(session, loaded_records(session.autoscaling.loaded))
    return {key: cause for key, cause in causes.items() if cause.unstarted or cause.surplus}


def _surplus_remark(entry: BlockedWorkload, cluster: SettledState) -> Remark | None:
    if (
        cluster.result is not None
        and not entry.during
        and (remark := surplus_remark_in(cluster.result, entry.workload))
    ):
        return remark
    if entry.pod is None or entry.workload.kind != "StatefulSet":
        return None
    if isinstance(admitted := cluster.session.admit(entry.pod), AdmissionRejection):
        return None
    refused = [(admitted, max(entry.pod_count, 1))]
    return surplus_remark(entry.workload, refused, _existing_objects(cluster), cluster.session)


def _existing_objects(cluster: SettledState) -> Store:
    """Return the cluster's objects, without the pods that a simulation has requested but could not create."""
    if cluster.result is None:
        return cluster.records.store
    if "existing objects" not in cluster.cache:
        api_state = cluster.result.api_state
        cluster.cache["existing objects"] = Store(api_state.objects_except(api_state.uncreated_pods))
    store: Store = cluster.cache["existing objects"]
    return store


def increase_advice(quota: str, needed: Mapping[str, str]) -> str:
    """Return the advice to raise a quota. The amounts are exact, because a rounded one might not be enough."""
    limits = " and ".join(f"{name} to at least {format_quantity(name, amount)}" for name, amount in needed.items())
    return f"Ask the owner of {quota} to raise {limits}"


def for_pods(limit: QuotaShortage, pod_count: int) -> QuotaShortage:
    """Scale one pod's shortage to `pod_count` pods, unless the limit counts controllers, which the pods share."""
    return limit if limit.counts_controllers else replace(limit, requested=multiply(limit.requested, pod_count))


def _current_shortages(entry: BlockedWorkload, session: Session) -> tuple[QuotaShortage, ...]:
    """Work out which quota limits the blocked pod exceeds, for a reason that has lost its amounts in a report."""
    if entry.pod is None or isinstance(admitted := session.admit(entry.pod), AdmissionRejection):
        return ()
    reason = session.quotas.block_reason(admitted)
    return reason.shortages if reason else tuple(limit for _, limit in session.quotas.exceeded_limits([(admitted, 1)]))


def _demand_remarks(entry: BlockedWorkload, cluster: SettledState) -> Iterator[Remark]:
    """Say why the workload needs a further pod: as a replacement, for more replicas, or for a rollout."""
    result = cluster.result
    key = entry.workload
    origins = {pod.origin for pod in result.unscheduled if pod.workload == key} if result else set()
    if origins == {PodOrigin.DISPLACED}:
        yield Remark("Replacement", "a quota does not stop running pods, but it rejects their replacements")
        return
    store = result.api_state if result else cluster.records.store
    workload = store.ownership.workload(key)
    loaded = cluster.records.store.ownership.workload(key)
    if workload is None or loaded is None:
        return
    before = replica_count(loaded) or 0
    replicas = replica_count(workload) or 0
    if replicas > before:
        yield Remark("Growth", f"it grows from {before:,} to {plural(replicas, 'replica')}")
    elif isinstance(workload, Deployment):
        _, max_unavailable = resolve_fenceposts(workload, replicas)
        if max_unavailable:
            return  # The rollout can free quota by stopping an old pod first.
        is_rollout_simulated = entry.during == "rollout" or (
            result and key in {rollout.workload for rollout in result.stuck_rollouts}
        )
        replica_set_total = sum(replica_count(replica_set) or 0 for replica_set in store.replica_sets_of(workload))
        is_surging = replica_set_total > replicas and sum(map(is_ready, store.descendant_pods(key))) >= replicas
        uses_rolling_update = not (workload.spec.strategy and workload.spec.strategy.type == "Recreate")
        if uses_rolling_update and (is_rollout_simulated or is_surging):
            yield Remark(
                "Surge",
                f"the rollout needs quota for a surge pod, because {_zero_unavailable_clause(workload)}, so no old "
                "pod stops until a new one is ready",
            )


def _zero_unavailable_clause(deployment: Deployment) -> str:
    """Say why a Deployment allows no unavailable pod, with maxUnavailable as its spec has it."""
    strategy = deployment.spec.strategy
    written = strategy.rolling_update.max_unavailable if strategy and strategy.rolling_update else None
    if written is None:
        return "the default maxUnavailable of 25% rounds down to 0"
    return f"maxUnavailable is {written}" if written in (0, "0%") else f"maxUnavailable {written} rounds down to 0"


def defaults_text(quota_entries: Sequence[str], spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> str:
    """Say which LimitRange defaults a pod is charged for under `quota_entries`, or return "" if there are none.

    For example: "LimitRange shop/defaults gives container app limits.cpu: 2 by default".
    """
    defaults: dict[str, list[str]] = {}
    for name in quota_entries:
        if default := charged_default(name, spec, limit_ranges):
            source = f"LimitRange {default.limit_range.full_name} gives {containers_phrase(default.containers, spec)}"
            defaults.setdefault(source, []).append(f"{name}: {default.amount}")
    return next((f"{source} {' and '.join(values)} by default" for source, values in defaults.items()), "")


def excess_requests(spec: PodSpec, session: Session) -> Iterator[tuple[str, str]]:
    """Yield each resource whose request fits on no node, with the largest allocatable amount as text."""
    if session.has_autoscaler:
        return  # An autoscaler might add a larger node.
    for resource, quantity in pod_requests(spec).items():
        column = session.cluster.resources.column(resource)
        if column is None:
            continue
        largest = int(session.cluster.nodes.allocatable[:, column].max(initial=0))
        requested = to_resource_units(resource, quantity)
        if 0 < largest < requested:
            _, largest_text = format_distinct_amounts(resource, (requested, largest))
            yield resource, largest_text


def _counts_pods_of_failed_node(limit: QuotaShortage, entry: BlockedWorkload, cluster: SettledState) -> bool:
    """A lost pod leaves room for its replacement, unless it stays. The trial of a loss is undone by now."""
    if limit.name != STORED_PODS or cluster.result is None:
        return False
    if entry.during in ("node-loss", "zone-loss"):
        return limit.used == limit.hard
    api_state = cluster.result.api_state
    return any(is_only_stored(api_state, pod) for pod in api_state.pods_in(entry.workload.namespace))
