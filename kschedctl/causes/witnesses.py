"""Running pods as witnesses. They were admitted and scheduled, so what would reject them now has changed since."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import product
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.admission.quota import missing_required_resources
from kschedctl.causes.reasons import STATUS_TAINTS
from kschedctl.causes.suspect import WITNESSES, Suspect, SuspectField
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.core import LimitRange, LimitRangeItem, PriorityClass, ResourceQuota, RuntimeClass
from kschedctl.objects.json_patch import add_op, pointer
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass, TopologySelectorLabelRequirement
from kschedctl.objects.tolerations import is_tolerated, tolerates
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.scheduler.volumes.claims import claim_class_name
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import LabelNodes, TaintNodes
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch
from kschedctl.workloads import WorkloadKey

_NO_RESOURCES: Final = ResourceRequirements()


class Witnesses:
    """Finds suspects in the nodes and policies of a cluster."""

    def __init__(
        self, session: Session, cluster: Store, restored: Callable[[TopLevel, TopLevel], list[Suspect]]
    ) -> None:
        self._session = session
        self._cluster = cluster
        self._restored = restored

    def suspects(self, key: WorkloadKey, workload: TopLevel, spec: PodSpec) -> list[Suspect]:
        """Return what running pods show to have changed for a workload with a pod `spec`."""
        running = [pod for pod in self._cluster.descendant_pods(key) if pod.spec.node_name]
        earlier = [*self.earlier_classes(running, workload)]
        earlier += self.earlier_policies(running[0], spec) if running else ()
        return [
            *self.changed_taints(spec),
            *self.lost_labels(spec),
            *(suspect for old, now in earlier for suspect in self._restored(old, now)),
            *self.added_taints(running),
            *self.deleted_classes(running, spec),
        ]

    @cached_property
    def _nodes(self) -> Mapping[str, Node]:
        """The nodes as they were loaded. What the user's own changes do to them is no slip."""
        return {each.name: each for each in self._session.autoscaling.loaded.objects if isinstance(each, Node)}

    def changed_taints(self, spec: PodSpec) -> Iterator[Suspect]:
        """Yield the taints whose value a pod tolerated, as pods that were scheduled with the same toleration show."""
        for toleration in (each for each in spec.tolerations if each.value):
            index_by_node = {
                name: index
                for name, node in self._nodes.items()
                for index, taint in enumerate(node.spec.taints)
                if taint.key == toleration.key and taint.effect == "NoSchedule"
                if not is_tolerated(spec.tolerations, taint)
                and tolerates(toleration, replace(taint, value=toleration.value))
            }
            taints = {name: self._nodes[name].spec.taints[index] for name, index in index_by_node.items()}
            values: dict[Taint, set[str]] = {}
            for pod in self._cluster.pods_on(list(taints)) if taints else ():
                own = (each.value for each in pod.spec.tolerations if each.key == toleration.key and each.value)
                values.setdefault(taints[pod.spec.node_name], set()).update(own)
            for taint, tolerated in values.items():
                if tolerated == {toleration.value}:  # a pod that names the current value shows that it is meant
                    places = {name: index for name, index in index_by_node.items() if taints[name] == taint}
                    yield _restore_taint(taint, toleration.value, places)

    def lost_labels(self, spec: PodSpec) -> Iterator[Suspect]:
        """Yield the labels that a pod needs, for the nodes whose running pods were scheduled because of them."""
        nodes = self._nodes
        for label in _required_labels(spec):
            unlabeled = {name: node for name, node in nodes.items() if label[0] not in node.metadata.labels}
            pods = self._cluster.pods_on(list(unlabeled)) if unlabeled else ()
            hosts = sorted({pod.spec.node_name for pod in pods if label in _required_labels(pod.spec)})
            shapes = {_shape(nodes[name]) for name in hosts}
            twins = sorted(name for name, node in unlabeled.items() if name not in hosts and _shape(node) in shapes)
            are_reserved = all(nodes[name].spec.taints for name in twins)
            for others in ([], twins if are_reserved else twins[:1])[: 1 + bool(twins)] if hosts else ():
                yield _restore_label(*label, hosts, others)

    def added_taints(self, running: Sequence[Pod]) -> Iterator[Suspect]:
        """Yield the taints on the nodes of some pods that no pod there tolerates, so that they reserve nothing."""
        taints = dict.fromkeys(
            taint
            for pod in running
            if pod.spec.node_name in self._nodes
            for taint in self._nodes[pod.spec.node_name].spec.taints
            if taint.effect == "NoSchedule" and not taint.key.startswith(STATUS_TAINTS)
            if not is_tolerated(pod.spec.tolerations, taint)
        )
        for taint in taints:
            names = sorted(name for name, node in self._nodes.items() if taint in node.spec.taints)
            if all(each.key != taint.key for pod in self._cluster.pods_on(names) for each in pod.spec.tolerations):
                label, value = f"taint {taint.key}", f"{taint.value}:{taint.effect}".lstrip(":")
                keys = (WorkloadKey("Node", "", name) for name in names)
                yield Suspect(
                    f"Remove taint {taint} from {_nodes_text(names)}",
                    tuple(SuspectField(key, "/spec/taints", label, value, "", WITNESSES) for key in keys),
                    changes=tuple(TaintNodes(name, taint, remove=True) for name in names),
                    looks_meant=True,
                )

    def deleted_classes(self, running: Sequence[Pod], template: PodSpec) -> Iterator[Suspect]:
        """Yield the PriorityClass of a template if it is gone, with the value that it gave a running pod."""
        name = template.priority_class_name
        pod = next((each for each in running if each.spec.priority_class_name == name), None)
        known = [each.name for each in self._cluster.all(PriorityClass)]
        is_whole_list = any(each.startswith("system-") for each in known)  # every cluster has those
        if name and pod and pod.spec.priority is not None and is_whole_list and name not in known:
            fields = {"value": pod.spec.priority, "preemptionPolicy": pod.spec.preemption_policy}
            manifest = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": name}}
            yield Suspect(
                f"Create PriorityClass {name} again, with the value that the running pods have ({pod.spec.priority})",
                (SuspectField(WorkloadKey("PriorityClass", "", name), ""),),
                changes=(AddObject(manifest | {key: each for key, each in fields.items() if each is not None}),),
                looks_meant=True,
            )

    def earlier_classes(self, running: Sequence[Pod], workload: TopLevel) -> Iterator[tuple[TopLevel, TopLevel]]:
        """Yield the StorageClasses of a StatefulSet's volumes: as they must have been, and as they are."""
        templates = workload.spec.volume_claim_templates if isinstance(workload, StatefulSet) else ()
        has_default = any(map(_is_default_class, self._cluster.all(StorageClass)))
        for template, pod in product(templates, running):
            claim = self._cluster.find(PersistentVolumeClaim, f"{template.name}-{pod.name}", pod.namespace)
            now = self._cluster.find(StorageClass, claim_class_name(claim)) if claim else None
            if now and template.spec.storage_class_name is None and not has_default:
                annotations = {**now.metadata.annotations, DEFAULT_CLASS_ANNOTATION: "true"}
                yield replace(now, metadata=replace(now.metadata, annotations=annotations)), now
            if now and len(now.allowed_topologies) == 1:
                nodes = [self._nodes[each.spec.node_name] for each in running if each.spec.node_name in self._nodes]
                (term,) = now.allowed_topologies
                expressions = tuple(_with_values_of(each, nodes) for each in term.match_label_expressions)
                yield replace(now, allowed_topologies=(replace(term, match_label_expressions=expressions),)), now
                return

    def earlier_policies(self, pod: Pod, template: PodSpec) -> Iterator[tuple[TopLevel, TopLevel]]:
        """Yield the RuntimeClass, LimitRanges and quotas of a running pod: as they must have been, and as they are."""
        if runtime := self._cluster.find(RuntimeClass, pod.spec.runtime_class_name or ""):
            scheduling, overhead = runtime.scheduling, runtime.overhead
            if scheduling and not scheduling.node_selector.items() <= (pod.spec.node_selector or {}).items():
                added = (pod.spec.node_selector or {}).items() - (template.node_selector or {}).items()
                scheduling = replace(scheduling, node_selector=dict(sorted(added)))
            overhead = overhead and replace(overhead, pod_fixed=pod.spec.overhead)
            yield replace(runtime, scheduling=scheduling, overhead=overhead), runtime
        yield from self._earlier_namespace_rules(pod, template)

    def _earlier_namespace_rules(self, pod: Pod, template: PodSpec) -> Iterator[tuple[TopLevel, TopLevel]]:
        written = {each.name: each.resources for each in template.containers}
        for resources in (each.resources for each in pod.spec.containers if written.get(each.name) == _NO_RESOURCES):
            for limits in (each for each in self._cluster.all(LimitRange) if each.namespace == pod.namespace):
                items = tuple(_with_defaults_of(each, resources) for each in limits.spec.limits)
                yield replace(limits, spec=replace(limits.spec, limits=items)), limits
        for quota in (each for each in self._cluster.all(ResourceQuota) if each.namespace == pod.namespace):
            unset = dict(missing_required_resources(quota, pod.spec))
            hard = {name: amount for name, amount in quota.spec.hard.items() if name not in unset}
            yield replace(quota, spec=replace(quota.spec, hard=hard)), quota


def _is_default_class(storage_class: StorageClass) -> bool:
    return storage_class.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) == "true"


def _with_values_of(
    expression: TopologySelectorLabelRequirement, nodes: Sequence[Node]
) -> TopologySelectorLabelRequirement:
    values = sorted(filter(None, (node.metadata.labels.get(expression.key) for node in nodes)))
    return replace(expression, values=tuple(dict.fromkeys([*expression.values, *values])))


def _with_defaults_of(item: LimitRangeItem, resources: ResourceRequirements) -> LimitRangeItem:
    return replace(
        item,
        default={name: resources.limits.get(name, amount) for name, amount in item.default.items()},
        default_request={name: resources.requests.get(name, amount) for name, amount in item.default_request.items()},
    )


def _required_labels(spec: PodSpec) -> list[tuple[str, str]]:
    """Return the labels that every node of a pod must have."""
    required = required_node_affinity(spec)
    terms = required.node_selector_terms if required else ()
    expressions = terms[0].match_expressions if len(terms) == 1 else ()
    single_values = (
        (each.key, each.values[0]) for each in expressions if each.operator == "In" and len(each.values) == 1
    )
    return [*(spec.node_selector or {}).items(), *single_values]


def _shape(node: Node) -> object:
    return node.spec.taints, node_pool(node), node.metadata.labels.get(INSTANCE_TYPE)


def _restore_label(key: str, value: str, hosts: Sequence[str], others: Sequence[str]) -> Suspect:
    text = f"Restore label {key}={value} on {_nodes_text(hosts)}, where pods that select it still run"
    text += f", and set it on {plural(len(others), 'similar node')} ({format_names(others, 2)})" if others else ""
    path, names = pointer("metadata", "labels", key), (*hosts, *others)
    evidence = (
        SuspectField(WorkloadKey("Node", "", name), path, f"label {key}", "", value, WITNESSES) for name in names
    )
    return Suspect(text, tuple(evidence), changes=tuple(LabelNodes(name, key, value) for name in names))


def _restore_taint(taint: Taint, value: str, index_by_node: Mapping[str, int]) -> Suspect:
    names = sorted(index_by_node)
    paths = {name: ("spec", "taints", index, "value") for name, index in index_by_node.items()}
    evidence = (
        SuspectField(
            WorkloadKey("Node", "", name), pointer(*paths[name]), f"taint {taint.key}", taint.value, value, WITNESSES
        )
        for name in names
    )
    changes = (JsonPatch(f"Node/{name}", (add_op(value, *paths[name]),)) for name in names)
    return Suspect(
        f"Set taint {taint.key} back to {value} on {_nodes_text(names)}", tuple(evidence), changes=tuple(changes)
    )


def _nodes_text(names: Sequence[str]) -> str:
    return f"node {names[0]}" if len(names) == 1 else f"{len(names)} nodes ({format_names(names, 2)})"
