"""Check a scenario's expectations against its simulation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from itertools import islice

from msgspec.structs import replace

from kschedctl.objects.phrases import and_more, names_text, plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import UNREACHABLE_TAINT
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import ALONE, Workers
from kschedctl.simulation.task import Eviction, PodOrigin, Task, pod_count
from kschedctl.sources.lines import FieldPath
from kschedctl.whatif.changes.targets import find_nodes, find_object
from kschedctl.whatif.disruption.survival import FailureUnit, FatalFailure, Survival
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.checks import Check, Finding, Rule
from kschedctl.whatif.scenarios.drains import check_drainable
from kschedctl.whatif.scenarios.headroom import check_headroom
from kschedctl.whatif.scenarios.new_nodes import check_new_nodes
from kschedctl.whatif.scenarios.purchases import Basis, check_cost, check_nodes_needed
from kschedctl.whatif.scenarios.scenario import ALL, MANIFESTS, Expectations, OnNodes, PoolHeadroom, Spread
from kschedctl.whatif.scenarios.unread import check_served, check_unread
from kschedctl.whatif.scenarios.upgrades import check_upgradable
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WORKLOADS, WorkloadKey, key_of, replicas_of
from kschedctl.workloads.ownership import adopts
from kschedctl.workloads.template import template_path

_MOST_LOSSES = 20
_MOST_NAMES = 5
NOTHING = Release()


def check_all(
    expectations: Expectations,
    found: SimulationResult,
    release: Release = NOTHING,
    basis: Basis | None = None,
    observer: Observer = SILENT,
    workers: Workers = ALONE,
) -> list[Check]:
    """Check every expectation, in a fixed order.

    Args:
        expectations: The expectations.
        found: The simulation result.
        release: The manifests.
        basis: The simulation's inputs. Required for `maxNewNodes`, `nodesNeeded` and `cost`.
        observer: Receives progress updates.
        workers: Runs the failure simulations.

    Raises:
        UsageError: An expectation refers to an object that does not exist.
    """
    judge = _Judge(found, list(release.places), observer, workers)
    checks: list[Check] = []
    if expectations.schedulable:
        checks.append(judge.schedulable(expectations.schedulable))
    if expectations.max_pending is not None:
        checks.append(judge.max_pending(expectations.max_pending))
    if expectations.no_preemption:
        checks.append(judge.no_preemption())
    checks += [judge.on_nodes(i, wanted) for i, wanted in enumerate(expectations.on_nodes)]
    checks += [judge.spread(i, wanted) for i, wanted in enumerate(expectations.spread)]
    whole = [PoolHeadroom("", name, share, (name,)) for name, share in expectations.headroom.items()]
    checks += [check_headroom(wanted, found) for wanted in (*whole, *expectations.pool_headroom)]
    if expectations.survives_nodes:
        checks.append(
            judge.survives(Survival(nodes=expectations.survives_nodes, mode=expectations.fail_mode))
        )
    if expectations.survives_zones:
        checks.append(
            judge.survives(Survival(zones=expectations.survives_zones, mode=expectations.fail_mode))
        )
    if expectations.drainable is not None:
        checks.append(check_drainable(expectations.drainable, found, observer))
    if expectations.upgradable is not None:
        checks.append(check_upgradable(expectations.upgradable, found, observer))
    if basis is not None and (
        expectations.nodes_needed or expectations.cost or expectations.max_new_nodes is not None
    ):
        basis = replace(basis, scope=judge.scope(expectations.schedulable))
    if expectations.max_new_nodes is not None:
        assert basis is not None
        checks.append(
            check_new_nodes(expectations.max_new_nodes, found, basis, expectations.max_pending or 0)
        )
    if expectations.nodes_needed is not None:
        assert basis is not None
        checks.append(check_nodes_needed(expectations.nodes_needed, basis, observer))
    if expectations.cost is not None:
        assert basis is not None
        checks.append(check_cost(expectations.cost, basis, observer))
    if expectations.no_unread:
        checks.append(check_unread(release))
    elif not (served := check_served(release)).passed:
        checks.append(served)  # always checked, but reported only on failure
    return checks


class _Judge:
    """Checks expectations against one simulation."""

    def __init__(
        self,
        found: SimulationResult,
        manifests: Sequence[WorkloadKey],
        observer: Observer,
        workers: Workers,
    ) -> None:
        self._found = found
        self._observer = observer
        self._workers = workers
        self._manifests = manifests

    def scope(self, wanted: str | tuple[str, ...]) -> Callable[[Task], bool] | None:
        """Return a test for the pods that `schedulable` covers, or None if it covers all."""
        if not wanted or wanted == ALL:
            return None
        keys = self._manifests if wanted == MANIFESTS else [self._key(reference) for reference in wanted]
        return lambda task: self._is_of_any(task, keys)

    def schedulable(self, wanted: str | tuple[str, ...]) -> Check:
        findings: list[Finding] = []
        if isinstance(wanted, str):
            title = "all pods are scheduled" if wanted == ALL else "all pods from the manifests are scheduled"
            chosen = set(self._manifests) if wanted == MANIFESTS else None
            if wanted == MANIFESTS and not chosen:
                findings.append(
                    Finding("the scenario has no manifests with pods; pass a workload or pod with -f")
                )
        else:
            chosen = {self._key(reference) for reference in wanted}
            title = f"all pods of {', '.join(wanted)} are scheduled"
            findings += [finding for key in sorted(chosen) for finding in self._without_pods(key)]
        stuck = {u.workload: u.stuck for u in self._found.stuck if chosen is None or u.workload in chosen}
        for tasks, describe in (
            (self._found.pending, _stays_pending),
            (self._found.not_created, _is_not_created),
            (self._found.refused, _is_refused),
        ):
            asked = [t for t in tasks if chosen is None or self._is_of_any(t, chosen)]
            for group in _by_workload_and_reason(asked):
                finding = describe(group)
                # Sweeps and CI annotations show a finding alone, so a stuck rollout shares one with its cause.
                if group[0].origin is PodOrigin.NEW and stuck.pop(group[0].workload, ""):
                    findings.insert(0, replace(finding, message=f"the rollout is stuck: {finding.message}"))
                else:
                    findings.append(finding)
        findings += [Finding(f"the rollout of {key} is stuck: {cause}", key) for key, cause in stuck.items()]
        return Check(Rule.SCHEDULABLE, title, ("schedulable",), tuple(findings))

    def max_pending(self, most: int) -> Check:
        refused = self._found.refused
        pending = [*self._found.pending, *refused]
        what = "pending or rejected by the kubelet" if refused else "pending"
        title = f"at most {plural(most, 'pending pod')}" if most else "no pod stays pending"
        findings = []
        if (count := pod_count(pending)) > most:
            verb = "stays" if count == 1 else "stay"
            text = f"{plural(count, 'pod')} {verb} {what}, expected at most {most}: {_names(pending)}"
            new = [task for task in pending if not task.was_pending]
            first = (new or pending)[0]
            subject = f"{first.name}: " if count > 1 else ""
            findings.append(
                Finding(
                    f"{text} ({subject}{first.cause})", task=first, already_pending=pod_count(new) <= most
                )
            )
        return Check(Rule.MAX_PENDING, title, ("maxPending",), tuple(findings))

    def no_preemption(self) -> Check:
        return Check(
            Rule.NO_PREEMPTION,
            "no pod is preempted",
            ("noPreemption",),
            tuple(map(self._preempts, self._found.evictions)),
        )

    def _preempts(self, eviction: Eviction) -> Finding:
        key = self._workload_named(eviction.by)
        text = f"{eviction.by} preempts {eviction.victim} (priority {eviction.priority}) on {eviction.node}"
        return Finding(text, key, field=() if key is None else _pod_field(key, "priorityClassName"))

    def on_nodes(self, index: int, wanted: OnNodes) -> Check:
        key = self._key(wanted.workload)
        allowed = {node.name for node in find_nodes(self._found.world, wanted.nodes)}
        astray = {name: node for name, node in self._pods_of(key).items() if node not in allowed}
        findings = self._on_no_node(key)
        if astray:
            details = names_text([f"{name} on {node}" for name, node in astray.items()])
            verb = "is" if len(astray) == 1 else "are"
            text = f"{plural(len(astray), 'pod')} of {key} {verb} not on {wanted.nodes}: {details}"
            findings.append(Finding(text, key, field=_pod_field(key, "nodeSelector")))
        title = f"{key} runs only on {wanted.nodes}"
        return Check(Rule.ON_NODES, title, ("onNodes", index), tuple(findings))

    def spread(self, index: int, wanted: Spread) -> Check:
        key = self._key(wanted.workload)
        domain = self._domains(wanted.over)
        on = self._pods_of(key).values()
        counts = Counter(dict.fromkeys(sorted(domain.values()), 0))
        counts.update(domain[node] for node in on if node in domain)
        details = ", ".join(f"{value} {count}" for value, count in counts.items())
        empty = self._on_no_node(key)
        findings = empty.copy()
        if outside := [node for node in on if node not in domain]:
            verb = "is on a node" if len(outside) == 1 else "are on nodes"
            which = f": {names_text(sorted(set(outside)))}" if domain else ", which no node has"
            text = f"{plural(len(outside), 'pod')} of {key} {verb} without the label {wanted.over}{which}"
            findings.append(Finding(text, key, field=_pod_field(key, "topologySpreadConstraints")))
        skew = max(counts.values(), default=0) - min(counts.values(), default=0)
        if wanted.max_skew is not None and skew > wanted.max_skew:
            text = f"{key} has a skew of {skew} over {wanted.over}, expected at most {wanted.max_skew} ({details})"
            findings.append(Finding(text, key, field=_pod_field(key, "topologySpreadConstraints")))
        used = sum(count > 0 for count in counts.values())
        if domain and not empty and wanted.min_domains is not None and used < wanted.min_domains:
            text = f"{key} spans {plural(used, 'domain')} of {wanted.over}, expected {wanted.min_domains} ({details})"
            findings.append(Finding(text, key, field=_pod_field(key, "topologySpreadConstraints")))
        limits = [f"skew at most {wanted.max_skew}"] if wanted.max_skew is not None else []
        limits += [f"at least {wanted.min_domains} domains"] if wanted.min_domains is not None else []
        title = f"{key} is spread over {wanted.over}, {', '.join(limits)}"
        return Check(Rule.SPREAD, title, ("spread", index), tuple(findings))

    def survives(self, survival: Survival) -> Check:
        unit, at_once = (
            FailureUnit.ZONES if survival.zones else FailureUnit.NODES,
            survival.zones or survival.nodes,
        )
        lost = f"any single {unit.one}" if at_once == 1 else f"any {at_once} {unit}"
        title = f"survives the loss of {lost} ({survival.mode.assumption})"
        fatal = survival.failures(self._found.simulator, self._observer, self._workers)
        found = list(islice(fatal, _MOST_LOSSES + 1))
        findings = [
            _loss(survival.explained(self._found.simulator, loss), unit.one) for loss in found[:_MOST_LOSSES]
        ]
        if len(found) > _MOST_LOSSES:
            findings.append(Finding(f"more than {_MOST_LOSSES} failures leave pods unscheduled"))
        return Check(Rule.SURVIVES, title, ("survives", unit.value), tuple(findings))

    def _key(self, reference: str) -> WorkloadKey:
        known = next((t.workload for t in self._found.tasks if str(t.workload) == reference), None)
        if known is not None:
            return known
        found = find_object(self._found.world, reference)
        if isinstance(found, WORKLOADS):
            return key_of(found)
        return self._found.world.workload_of(found) if isinstance(found, Pod) else key_of(found)

    def _workload_named(self, pod: str) -> WorkloadKey | None:
        return next((task.workload for task in self._found.tasks if task.name == pod), None)

    def _is_of(self, pod: Pod, key: WorkloadKey) -> bool:
        """Check whether a workload owns a pod, directly or indirectly, or would adopt it."""
        ownership = self._found.world.ownership
        if key in ownership.chain(pod):
            return True
        workload = ownership.workload(key)
        return workload is not None and adopts(workload, pod)

    def _is_of_any(self, task: Task, keys: Iterable[WorkloadKey]) -> bool:
        return any(task.workload == key or self._is_of(task.pod, key) for key in keys)

    def _without_pods(self, key: WorkloadKey) -> list[Finding]:
        """Report a workload without pods, which would otherwise pass every check vacuously."""
        workload = self._found.world.ownership.workload(key)
        if workload is not None and replicas_of(workload) == 0:
            return []
        if self._pods_of(key) or any(self._is_of_any(task, (key,)) for task in self._found.tasks):
            return []
        return [Finding(f"{key} has no pods", key)]

    def _on_no_node(self, key: WorkloadKey) -> list[Finding]:
        """Report a workload without scheduled pods, which would otherwise pass placement checks."""
        found = self._without_pods(key)
        first = next((task for task in self._found.tasks if self._is_of_any(task, (key,))), None)
        if found or first is None or self._pods_of(key):
            return found
        return [Finding(f"no pod of {key} is scheduled: {first.cause}", key, task=first)]

    def _pods_of(self, key: WorkloadKey) -> dict[str, str]:
        """Map a workload's pods to their final nodes, omitting terminating pods and those on unreachable nodes."""
        world = self._found.world
        nodes = (
            n.name for n in world.nodes if all(taint.key != UNREACHABLE_TAINT for taint in n.spec.taints)
        )
        pods = (
            pod for pod in world.pods_on(nodes) if pod.namespace == key.namespace and not pod.is_terminating
        )
        return {pod.full_name: pod.spec.node_name for pod in pods if self._is_of(pod, key)}

    def _domains(self, label: str) -> dict[str, str]:
        """Map the nodes that have a label to its value."""
        return {
            node.name: node.metadata.labels[label]
            for node in self._found.session.cluster.nodes.objects
            if label in node.metadata.labels
        }


def _pod_field(key: WorkloadKey, name: str) -> FieldPath:
    """Return the path of a pod spec field in a workload's manifest."""
    return (*template_path(key.kind), "spec", name)


def _by_workload_and_reason(tasks: Sequence[Task]) -> list[list[Task]]:
    groups: dict[tuple[WorkloadKey, str, bool], list[Task]] = {}
    for task in tasks:
        groups.setdefault((task.workload, task.cause, task.was_pending), []).append(task)
    return list(groups.values())


def _stays_pending(tasks: Sequence[Task]) -> Finding:
    first = tasks[0]
    verb = "stays" if pod_count(tasks) == 1 else "stay"
    text = f"{_counted(tasks)} of {first.workload} {verb} pending: {first.cause}"
    return Finding(text, first.workload, task=first, already_pending=first.was_pending)


def _is_not_created(tasks: Sequence[Task]) -> Finding:
    first = tasks[0]
    text = f"{_counted(tasks)} of {first.workload} cannot be created: waiting for {first.waits_for}"
    return Finding(text, first.workload)


def _is_refused(tasks: Sequence[Task]) -> Finding:
    first = tasks[0]
    verb = "is" if pod_count(tasks) == 1 else "are"
    text = f"{_counted(tasks)} of {first.workload} {verb} rejected by the kubelet on {first.pod.spec.node_name}: "
    return Finding(f"{text}{first.cause}", first.workload, task=first)


def _loss(loss: FatalFailure, one: str) -> Finding:
    if loss.untested:
        return Finding(loss.untested)
    first = loss.pending[0]
    failed = f"{one} {loss.failed[0]} fails" if len(loss.failed) == 1 else f"{' and '.join(loss.failed)} fail"
    others = {task.workload for task in loss.pending}
    who = names_text([str(workload) for workload in sorted(others)])
    workload = first.workload if len(others) == 1 else None
    text = f"if {failed}, {_counted(loss.pending)} of {who} cannot be rescheduled: {first.cause}"
    return Finding(text, workload, task=first, failed=loss.failed)


def _counted(tasks: Sequence[Task]) -> str:
    return plural(pod_count(tasks), "pod")


def _names(tasks: Sequence[Task]) -> str:
    return and_more([task.name for task in tasks[:_MOST_NAMES]], pod_count(tasks))
