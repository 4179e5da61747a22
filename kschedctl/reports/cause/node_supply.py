"""Causes in what the eligible nodes offer together: published storage capacity, and the values of a topology key."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import SelectorError, parse_label_selector
from kschedctl.objects.storage import CsiStorageCapacity, PersistentVolumeClaim, StorageClass
from kschedctl.objects.units import format_resource_amount
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.cause.wording import DELETE_POD_STEP
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.model import NamedObject
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.volumes.claims import claim_class_name
from kschedctl.scheduler.volumes.provisioning import volume_limit
from kschedctl.workloads.stateful_set_update import keeps_pending_pods


def storage_cause(objects: ObjectStore, reason: ReasonGroup, nodes: Sequence[Node]) -> RootCause | None:
    """Compare a PVC with what its driver publishes for `nodes`. The scheduler takes no object for no capacity."""
    claim = objects.find(PersistentVolumeClaim, reason.cause.name, reason.cause.namespace)
    if claim is None or (storage_class := objects.find(StorageClass, claim_class_name(claim))) is None:
        return None
    driver, name = storage_class.provisioner, f"StorageClass {storage_class.name}"
    published = [
        each for each in objects.all(CsiStorageCapacity).values() if each.storage_class_name == storage_class.name
    ]
    by_size = sorted(published, key=lambda each: -(volume_limit(each) or 0))
    labels = {label for node in nodes for label in node.metadata.labels.items()}
    largest = next((each for each in by_size if _covers(each, nodes, labels)), None)
    if largest is not None and (limit := volume_limit(largest)):
        size = format_resource_amount("storage", limit)
        return RootCause(
            code=reason.cause.code,
            summary="not enough storage capacity for a PVC on any eligible node",
            text=f"not enough storage capacity for PVC {claim.name}: it requests "
            f"{claim.spec.resources.requests.get('storage')}, and {name} has at most {size} for an eligible node",
            next_step=f"Add storage capacity for {name}, or recreate the PVC with at most {size}",
            object=NamedObject(kind="PersistentVolumeClaim", namespace=claim.namespace, name=claim.name),
            field="spec.resources.requests.storage",
        )
    amount = "no CSIStorageCapacity" if largest is None else "only zero capacity"
    summary = f"CSIDriver {driver} has storageCapacity: true, but publishes {amount} for {name}"
    summary += " on the eligible nodes" * bool(published)
    if largest is not None:
        step = f"Free or add storage for {name}. If its disks are not full, check the driver's storage configuration"
    elif published:
        step = f"Check that {driver} runs and has storage on those nodes, or let the pod use nodes where it does"
    else:
        step = (
            f"Check the logs, version and --enable-capacity flag of the provisioner of {driver}, or set "
            "storageCapacity: false, which gives up capacity checks. If kubectl get csistoragecapacities -A lists "
            "some, add them to the input"
        )
    return RootCause(
        code=reason.cause.code,
        summary=summary,
        text=f"{summary}, so PVC {claim.name} fits at no size",
        next_step=step,
        object=NamedObject(kind="CSIDriver", name=driver),
        field="spec.storageCapacity",
        decisive=not published,
    )


def _covers(capacity: CsiStorageCapacity, nodes: Sequence[Node], labels: set[tuple[str, str]]) -> bool:
    if capacity.node_topology is None or not labels.issuperset(capacity.node_topology.match_labels.items()):
        return False
    try:
        selector = parse_label_selector(capacity.node_topology)
    except SelectorError:
        return False
    return any(selector.matches(node.metadata.labels) for node in nodes)


def domains_cause(
    workload: Deployment | StatefulSet, spec: PodSpec, reason: ReasonGroup, nodes: Sequence[Node]
) -> RootCause | None:
    """Detect a rule that needs more values of its topology key than `nodes` have."""
    key, replicas = reason.cause.key, workload.spec.replicas or 1
    values = sorted({node.metadata.labels.get(key, "") for node in nodes})
    if key == HOSTNAME or "" in values:
        return None
    supply = (
        f"all {len(nodes)} eligible nodes are {values[0]}"
        if len(values) == 1 < len(nodes)
        else f"the eligible nodes have only {format_names(values, 4)}"
    )
    hard = [each for each in spec.topology_spread_constraints if each.when_unsatisfiable == "DoNotSchedule"]
    new_node = "add a node with another value"
    new_node += " in a zone with the fewest replicas" * (key != ZONE and ZONE in [each.topology_key for each in hard])
    if reason.cause.code == CauseCode.SPREAD_MIN_DOMAINS:
        minimum = max((each.min_domains or 1 for each in hard if each.topology_key == key), default=0)
        if minimum <= len(values):
            return None
        rule, field = "a spread constraint's minDomains", "topologySpreadConstraints"
        text, step = f"needs {minimum} values of {key}", f"Lower minDomains to {len(values)}, or {new_node}"
        if isinstance(workload, StatefulSet) and keeps_pending_pods(workload):
            step += f". {DELETE_POD_STEP}"
    elif replicas > len(values) and _repels_itself(workload, spec, key):
        rule, field = "required pod anti-affinity", "affinity.podAntiAffinity"
        text = f"needs a different {key} for each of {plural(replicas, 'replica')}"
        change = f"set the topologyKey to {HOSTNAME}" if len(nodes) >= replicas else "make the rule preferred"
        rollout = "use strategy Recreate" if isinstance(workload, Deployment) else "delete them all"
        step = (
            f"{new_node.capitalize()}, or {change}. Running pods keep the old rule and repel new ones, so {rollout} "
            "for that change (a short outage)"
        )
    else:
        return None
    return RootCause(
        code=reason.cause.code,
        summary=f"{rule} needs more values of {key} than the nodes have",
        text=f"{rule} {text}, but {supply}",
        next_step=step,
        object=NamedObject(kind=type(workload).__name__, namespace=workload.namespace, name=workload.name),
        field=f"spec.template.spec.{field}",
    )


def _repels_itself(workload: Deployment | StatefulSet, spec: PodSpec, key: str) -> bool:
    rules = spec.affinity.pod_anti_affinity if spec.affinity else None
    try:
        return any(
            term.topology_key == key
            and parse_label_selector(term.label_selector).matches(workload.spec.template.metadata.labels)
            for term in (rules.required if rules else ())
        )
    except SelectorError:
        return False
