"""Group a workload's pods by revision and state, and compare an old revision with the template."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.scheduler.plugins.explanations.node_labels import format_node_selector_terms
from kschedctl.control_plane.workloads import Workload, WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready, revision_of
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.diagnosis.causes.base import named
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.constraints import Affinity
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.selectors import lenient_selector, required_node_affinity
from kschedctl.reports.blocked_facts import PodsInState, RevisionDifference
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.simulation.store import Store

_MAX_NAMES: Final = 50
"""Each stuck pod of a workload may have its own report, which repeats these names."""


def pods_by_state(key: WorkloadKey, store: Store) -> list[PodsInState]:
    """Return the pods of a workload. Those that are not ready come first."""
    return _rows(key, store.descendant_pods(key, finished=key.kind in ("Job", "Pod")), store)


def pods_in_same_spread(pod: Pod, store: Store) -> list[PodsInState]:
    """Return the pods that a pod's DoNotSchedule constraints count. Workloads that share a rule share the result."""
    selectors = tuple(
        lenient_selector(rule.label_selector)
        for rule in pod.spec.topology_spread_constraints
        if rule.when_unsatisfiable == "DoNotSchedule" and rule.label_selector
    )
    cache: dict[object, list[PodsInState]] = store.shared_cache.setdefault(pods_in_same_spread, {})
    key = pod.namespace, selectors
    if key not in cache:
        counted = {
            other.name: other
            for selector in selectors
            for other in store.pods_matching(pod.namespace, selector)
            if other.spec.node_name and not other.is_terminating
        }
        by_owner = group_pairs((store.workload_of(other), other) for other in counted.values())
        cache[key] = [row for owner, pods in sorted(by_owner.items()) for row in _rows(owner, pods, store)]
    return cache[key]


def _rows(key: WorkloadKey, pods: Sequence[Pod], store: Store) -> list[PodsInState]:
    old_revisions = set(map(_revision, _old_pods(key, store)))  # Its terminating pods are old too.
    ordered = sorted(pods, key=lambda pod: natural_key(pod.metadata.name))
    by_owner = {pod.metadata.owner_references: pod for pod in pods}
    numbers = {owner: _revision_number(pod, store) for owner, pod in by_owner.items()}
    nodes_by_name = {name: store.find(Node, name) for name in {pod.spec.node_name for pod in pods}}
    down_nodes = {name for name, node in nodes_by_name.items() if node and node.is_down}
    groups: dict[tuple[str, bool, str], list[Pod]] = {}
    for pod in ordered:
        is_old = bool(old_revisions) and _revision(pod) in old_revisions
        groups.setdefault((numbers[pod.metadata.owner_references], is_old, _state(pod, down_nodes)), []).append(pod)
    rows = []
    for (number, is_old, state), members in groups.items():
        nodes = list(dict.fromkeys(pod.spec.node_name for pod in members if pod.spec.node_name))
        rows.append(
            PodsInState(
                workload=named(key),
                pods=[pod.name for pod in members[:_MAX_NAMES]],
                count=len(members),
                revision=number,
                old_revision=is_old,
                state=state,
                nodes=nodes[:_MAX_NAMES],
                node_count=len(nodes),
                zones=zones_of(nodes_by_name[name] for name in nodes),
                restarts=max(
                    (status.restart_count for pod in members for status in pod.status.all_container_statuses),
                    default=0,
                ),
            )
        )
    return sorted(rows, key=lambda row: row.state == "Ready")


def zones_of(nodes: Iterable[Node | None]) -> list[str]:
    """Return the zones of some nodes, or none unless that of each is known."""
    zones = {zone_from_labels(node.metadata.labels) if node else "" for node in nodes}
    return [] if "" in zones else sorted(zones)


def _state(pod: Pod, down_nodes: set[str]) -> str:
    """Return a word like that in the STATUS column of `kubectl get pods`, but tell ready pods from running ones."""
    status = pod.status
    if pod.is_terminal:
        return status.reason or status.phase
    if pod.is_terminating:
        return "Terminating"
    if not pod.spec.node_name:
        return "SchedulingGated" if pod.spec.scheduling_gates else "Pending"
    if pod.spec.node_name in down_nodes:
        return "NodeNotReady"
    for container in status.all_container_statuses:
        if container.waiting_reason:
            return container.waiting_reason
    return "Ready" if is_ready(pod) else "NotReady"


def _controller(pod: Pod, store: Store) -> Workload | None:
    return store.ownership.workload(store.ownership.owner_chain(pod)[0])


def _revision_number(pod: Pod, store: Store) -> str:
    owner = _controller(pod, store)
    return owner.metadata.annotations.get("deployment.kubernetes.io/revision", "") if owner else ""


def _revision(pod: Pod) -> object:
    return revision_of(pod) or pod.name


def _old_pods(key: WorkloadKey, store: Store) -> list[Pod]:
    workload = store.ownership.workload(key)
    return outdated_pods(workload, store.replica_sets_of(workload), store.pods_of) if workload else []


def revision_differences(key: WorkloadKey, store: Store) -> Iterator[RevisionDifference]:
    """Compare one old pod with its workload's template."""
    workload = store.ownership.workload(key)
    pod = min(_old_pods(key, store), key=lambda pod: (is_ready(pod), pod.name), default=None)
    if pod is None or not isinstance(workload, ROLLOUT_KINDS):
        return
    # A ReplicaSet has the old template, without what admission has added to its pods.
    owner = _controller(pod, store)
    old_spec = owner.spec.template.spec if isinstance(owner, ReplicaSet) else pod.spec
    old = {setting: value for setting, _, value in _settings(old_spec)}
    for setting, path, value in _settings(workload.spec.template.spec):
        is_pin = key.kind == "DaemonSet" and setting == "required node affinity"
        if old.get(setting, "") != value and not is_pin:
            yield RevisionDifference(setting, old.get(setting, ""), value, f"/spec/template/spec/{path}")


def _settings(spec: PodSpec) -> Iterator[tuple[str, str, str]]:
    """Yield what affects scheduling: its name, its path below the spec, and its value in a few words."""
    selector = ",".join(f"{key}={value}" for key, value in sorted((spec.node_selector or {}).items()))
    yield "nodeSelector", "nodeSelector", selector
    affinity = spec.affinity or Affinity()
    required = required_node_affinity(spec)
    node_terms = format_node_selector_terms(required.node_selector_terms) if required else ""
    yield "required node affinity", "affinity/nodeAffinity", node_terms
    for name, field, rules in (
        ("affinity", "podAffinity", affinity.pod_affinity),
        ("anti-affinity", "podAntiAffinity", affinity.pod_anti_affinity),
    ):
        terms = rules.required if rules else ()
        yield f"required pod {name}", f"affinity/{field}", " and ".join(f"per {term.topology_key}" for term in terms)
    spreads = (
        f"{rule.when_unsatisfiable} with maxSkew {rule.max_skew} per {rule.topology_key}"
        for rule in spec.topology_spread_constraints
    )
    yield "topology spread", "topologySpreadConstraints", " and ".join(spreads)
    tolerated = (toleration for toleration in spec.tolerations if not is_status_taint(toleration.key))
    tolerations = sorted(f"{each.key or '*'}={each.value or '*'}" for each in tolerated)
    yield "tolerations", "tolerations", ",".join(tolerations)
    yield "priorityClassName", "priorityClassName", spec.priority_class_name or ""
    yield "runtimeClassName", "runtimeClassName", spec.runtime_class_name or ""
    for field, containers in (("containers", spec.containers), ("initContainers", spec.init_containers)):
        for index, container in enumerate(containers):
            requests = container.resources.limits | container.resources.requests
            for resource, amount in sorted(requests.items()):
                side = "requests" if resource in container.resources.requests else "limits"
                path = field + pointer(index, "resources", side, resource)
                yield f"{resource} request of {container.name}", path, str(amount)
