"""Trace what nodes lack to the DaemonSet that should provide it: a resource, a label, a CSI driver or readiness."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, Remark, named
from kschedctl.causes.facts import FailedAttempt, PodFacts
from kschedctl.causes.naming import kubectl_command, listed
from kschedctl.causes.pods.awaited_pods import lasting_workloads
from kschedctl.causes.pools.scale_up import NODE_CHANGES
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.causes.reasons import only_rejected_by
from kschedctl.causes.steps.candidate import CandidateStep, patch_candidate
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.symptom import filter_rejection
from kschedctl.causes.volumes.claims import bound_volume_affinity
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.json_patch import Operation, add_with_parents, to_document
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import lower_first, nodes_phrase
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.similar_names import closest_name
from kschedctl.objects.well_known import NOT_READY_TAINT
from kschedctl.products.node_agents import NODE_LABELERS
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.network_plugins import is_network_plugin, nodes_without_network_plugin
from kschedctl.whatif.own_nodes import NodeDemands, node_demands
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.daemon_set import (
    daemon_pod_spec,
    matches_node,
    pinned_node,
    should_run_on,
    untolerated_taints,
)

_STARTUP_TAINT_SUFFIX: Final = "/agent-not-ready"
_COMMON_WORDS: Final = frozenset({"com", "csi", "driver", "io", "k8s", "kubernetes", "node", "storage", "topology"})


class _Need(NamedTuple):
    text: str
    agents: list[DaemonSet]


class _Fault(NamedTuple):
    """Why a DaemonSet does not serve some nodes. `agent` is the last one of the chain.

    `node` is one that it should serve, if the fault is that its pod there is blocked. `state` is the fault as a
    short predicate, and `commands` go with the `hint`. `repair` is the hint as a patch of the agent, if it is one.
    """

    facts: tuple[str, ...]
    hint: str
    agent: DaemonSet
    field: str = ""
    is_certain: bool = False
    node: str = ""
    state: str = "does not run there"
    commands: tuple[str, ...] = ()
    repair: Operation | None = None


class AgentFault(BlockCause, frozen=True, kw_only=True):
    """The nodes lack something, a `need`, because of a `fault` of the DaemonSet that should provide it.

    Unless it is decisive, the nodes with the hardware may not exist yet, and the agent is right to skip these.
    """

    need: str
    provider: str
    fault: _Fault

    def text(self) -> str:
        """See `BlockCause.text`."""
        link = "because" if self.is_decisive else "and"
        return f"{self.need}, {link} DaemonSet {self.provider.partition('/')[2]} {self.fault.state}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        return (Remark("NodeAgent", fact) for fact in self.fault.facts)

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return f"{self.need}, and DaemonSet {self.fault.agent.full_name} has no ready pod on the pod's nodes"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        if self.is_decisive:
            return self.fault.hint
        if self.fault.field:
            return f"Add a node that has it. If an existing node should have it, {lower_first(self.fault.hint)}"
        return f"{self.fault.hint}. Add a node only if the existing ones lack the hardware"

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        if self.fault.repair is None:
            return list(self.fault.commands)
        agent = self.fault.agent
        patch = json.dumps([self.fault.repair], separators=(",", ":"))
        return [
            kubectl_command("patch", "daemonset", agent.name, "--type=json", "-p", patch, namespace=agent.namespace)
        ]

    def without_failed_repair(self, repair_fails: Callable[[WorkloadKey, Operation], bool]) -> BlockCause:
        """See `BlockCause.without_failed_repair`."""
        agent = self.fault.agent
        if not (self.is_decisive and self.fault.repair and repair_fails(workload_key(agent), self.fault.repair)):
            return self
        hint = (
            f"Compare the requests and ports of DaemonSet {agent.full_name} with those nodes. "
            "In a test that let its pods onto them, some still did not run"
        )
        command = kubectl_command("describe", "daemonset", agent.name, namespace=agent.namespace)
        return replace(self, fault=self.fault._replace(hint=hint, commands=(command,), repair=None))

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        if self.is_decisive and self.fault.repair:
            step = patch_candidate(FixKind.NODE_AGENT, self.fault.hint, named(self.fault.agent), self.fault.repair)
            yield replace(step, workloads=frozenset([workload_key(self.fault.agent)]))


def missing_agent(facts: PodFacts) -> AgentFault | None:
    """Detect a faulty agent behind the main reason."""
    nodes = [node for node in facts.nodes if not node.spec.unschedulable]
    if not (nodes and facts.has_one_obstacle):
        return None
    if facts.main.cause.key == NOT_READY_TAINT:  # most faults of a node have nothing to do with an agent
        waiting_nodes = nodes_without_network_plugin(facts.loaded)
        if not (nodes := [node for node in nodes if node.name in waiting_nodes]):
            return None
    fault = _agent_fault(facts.session.cluster, facts.demands, facts.main, nodes)
    # An agent is right to skip the existing nodes if the pod's own nodes are yet to come from an empty pool.
    awaits_pool = facts.pools.own or facts.pools.near or facts.pools.unknown
    return None if fault and not fault.is_decisive and fault.field and awaits_pool else fault


def unready_nodes(attempt: FailedAttempt) -> AgentFault | None:
    """Detect other nodes that would take the pod if a faulty agent had removed its startup taint."""
    for reason in (reason for reason in attempt.reasons if reason.cause.code == CauseCode.UNTOLERATED_TAINT):
        if reason is attempt.main or not reason.cause.key.endswith(_STARTUP_TAINT_SUFFIX):
            continue
        nodes = list(map(attempt.node, only_rejected_by(reason, attempt.reasons)))
        demands = node_demands(attempt.decision.pod.pod, attempt.cluster.objects.find)
        if nodes and (cause := _agent_fault(attempt.cluster, demands, reason, nodes)):
            others = filter_rejection(attempt.reasons, attempt.origins).facts_after("on the other nodes")
            return cause.with_remarks(Remark("IdleNodes", f"the pod would otherwise fit on {_names(nodes)}"), *others)
    return None


def _agent_fault(
    cluster: ClusterState, demands: NodeDemands, reason: ReasonGroup, nodes: Sequence[Node]
) -> AgentFault | None:
    """Return the fault of the agent behind `reason`, which rejects a pod on `nodes`, where it otherwise belongs."""
    reserved = [node for node in nodes if demands.tolerates_by_name(node)]
    if reserved and reason.cause.key != NOT_READY_TAINT:  # every node needs a network plugin
        nodes = reserved
    is_meant = bool(reserved) or reason.cause.code in (CauseCode.UNTOLERATED_TAINT, CauseCode.CSI_DRIVER_MISSING)
    for need in _needs(cluster, demands.spec, reason, nodes):
        # Products ship a DaemonSet for each platform, so one that selects the nodes goes first.
        agents = [agent for agent in need.agents if _selected(agent, nodes)] or need.agents
        faults = [_fault(cluster, agent, nodes) for agent in agents]
        if not faults or not all(faults) or (fault := faults[0]) is None:
            continue
        is_certain = is_meant or fault.is_certain
        ruled_out = {FixKind.NODE_REPAIR if reason.cause.key == NOT_READY_TAINT else FixKind.DEVICE_PLUGIN}
        return AgentFault(
            code="NodeAgent" if is_certain else reason.cause.code,
            owner=named(fault.agent),
            field=fault.field,
            is_decisive=is_certain,
            rules_out=frozenset({*ruled_out, *((*NODE_CHANGES, FixKind.TOLERATION) if is_certain else ())}),
            need=need.text,
            provider=agents[0].full_name,
            fault=fault,
        )
    return None


def _needs(cluster: ClusterState, spec: PodSpec, reason: ReasonGroup, nodes: Sequence[Node]) -> Iterator[_Need]:
    code = reason.cause.code
    key = reason.cause.key
    if code == CauseCode.INSUFFICIENT_RESOURCE and "/" in key and reason.max_allocatable == 0:
        yield _Need(f"its nodes offer no {key}", _device_plugins(cluster, key))
    elif code == CauseCode.UNTOLERATED_TAINT and key.endswith(_STARTUP_TAINT_SUFFIX):
        yield _Need(f"nodes keep the startup taint {key}", _agents(cluster, _maker(key)))
    elif code == CauseCode.UNTOLERATED_TAINT and key == NOT_READY_TAINT:
        yield _Need("its nodes have no network plugin", network_agents(cluster))
    elif code == CauseCode.CSI_DRIVER_MISSING:
        yield _Need(f"its nodes lack CSI driver {key}", csi_agents(cluster, key))
    elif code in (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY):
        for label in _missing_labels(spec, nodes):
            yield _Need(f"its nodes lack label {label}", _labelers(cluster, label))
    elif code == CauseCode.VOLUME_TOPOLOGY:
        required = bound_volume_affinity(reason.cause, cluster.objects)
        for term in required.node_selector_terms if required else ():
            for label in (
                expression.key for expression in term.match_expressions if _is_missing(expression.key, nodes)
            ):
                text = f"its nodes lack its volume's label {label}"
                yield _Need(text, csi_agents(cluster, label))


def _fault(cluster: ClusterState, agent: DaemonSet, nodes: Sequence[Node], *, follow: bool = True) -> _Fault | None:
    spec = daemon_pod_spec(agent)
    if not (selected := _selected(agent, nodes)):
        return _selector_fault(cluster, agent, nodes, follow=follow)
    if served := {node.name for node in selected if should_run_on(spec, node)}:
        return _pod_fault(cluster, agent, served, is_provider=follow)
    taint = untolerated_taints(spec, selected)[0]
    values = [
        toleration.value
        for toleration in spec.tolerations
        if toleration.key == taint.key and toleration.value not in ("", taint.value)
    ]
    tainted = _names([node for node in selected if taint in node.spec.taints])
    text = f"DaemonSet {agent.full_name} does not tolerate the taint {taint} on {tainted}"
    text += f", only the value {values[0]}" if values else ""
    toleration = {"key": taint.key, "operator": "Exists", "effect": taint.effect}
    if taint.key == NOT_READY_TAINT and is_network_plugin(agent):  # nodes with further taints need it too
        del toleration["key"]
    return _Fault(
        (text,),
        f"Let DaemonSet {agent.full_name} tolerate {toleration.get('key', 'every taint')} "
        f"with operator: Exists and effect: {taint.effect}",
        agent,
        "spec.template.spec.tolerations",
        repair=_set_field(agent, toleration, "tolerations", "-"),
    )


def _set_field(agent: DaemonSet, value: object, *path: str) -> Operation:
    return add_with_parents(to_document(agent), value, "spec", "template", "spec", *path)


def _selector_fault(cluster: ClusterState, agent: DaemonSet, nodes: Sequence[Node], *, follow: bool) -> _Fault:
    """Follow a label that the agent selects to the DaemonSet that sets it."""
    spec = agent.spec.template.spec
    labels = _missing_labels(spec, nodes)
    rule = f"the {'node affinity' if spec.affinity else 'nodeSelector'} of DaemonSet {agent.full_name}"
    text = f"{rule} does not match {_names(nodes)}"
    for label in labels if follow else ():
        for labeler in _labelers(cluster, label):
            if fault := _fault(cluster, labeler, nodes, follow=False):
                source = f"{rule} needs label {label}, which DaemonSet {labeler.name} sets"
                return fault._replace(facts=(source, *fault.facts), state="does not run there")
    if labels:
        text = f"{rule} needs label {listed(labels, 2)}, which is missing on {_names(nodes)}"
    hint = f"Give the nodes the label that DaemonSet {agent.full_name} selects, or correct its selector"
    if spec.affinity and not labels:  # the nodes have another value, such as the name of their pool
        hint = f"Extend the node affinity of DaemonSet {agent.full_name} to those nodes"
    for key, value in (spec.node_selector or {}).items():
        if similar := closest_name(value, {node.metadata.labels.get(key, "") for node in nodes}):
            # Other pods select the value that the nodes have.
            hint = f"Change the nodeSelector of DaemonSet {agent.full_name} from {key}={value} to {key}={similar}"
            text = f"{rule} asks for {key}={value}, but the nodes have {key}={similar}"
            repair = _set_field(agent, similar, "nodeSelector", key)
            return _Fault((text,), hint, agent, "spec.template.spec.nodeSelector", is_certain=True, repair=repair)
    facts = (text, *islice(_possible_labelers(cluster, agent, nodes), int(follow and bool(labels))))
    return _Fault(facts, hint, agent, f"spec.template.spec.{'affinity' if spec.affinity else 'nodeSelector'}")


def _possible_labelers(cluster: ClusterState, agent: DaemonSet, nodes: Sequence[Node]) -> Iterator[str]:
    for other in cluster.objects.all(DaemonSet).values():
        if other.namespace == agent.namespace and _selected(other, nodes):
            other_spec = daemon_pod_spec(other)
            skipped = {node.name for node in cluster.nodes.objects if not should_run_on(other_spec, node)}
            if skipped == {node.name for node in nodes} and (fault := _fault(cluster, other, nodes, follow=False)):
                yield f"{fault.facts[0]}, and may be what sets that label"


def _pod_fault(cluster: ClusterState, agent: DaemonSet, node_names: set[str], *, is_provider: bool) -> _Fault | None:
    are_new = []
    for record in cluster.pods.records:
        pod = record.pod.source
        owner = record.pod.metadata.controller
        if pod is None or owner is None or pod.is_terminating or record.namespace != agent.namespace:
            continue
        node = pod.spec.node_name or pinned_node(pod)
        if (owner.kind, owner.name) == ("DaemonSet", agent.name) and node in node_names:
            are_new.append(not (pod.metadata.creation_timestamp or pod.status.phase))
            if state := _pod_state(pod, is_bound=cluster.pods.node[record.id] >= 0):
                return _Fault(
                    (
                        f"the DaemonSet's pod for {node} is {pod.full_name}"
                        if is_provider
                        else f"its pod {pod.full_name} for {node} is {state}",
                    ),
                    f"Get pod {pod.name} scheduled" if state == "pending" else f"Repair pod {pod.name}",
                    agent,
                    node=node,
                    state=f"is {state}",
                    commands=(_inspection_command(pod, state),),
                )
    # Only the status shows that pods are missing from the cluster, and not just from the input.
    was_short = agent.status.current_number_scheduled < agent.status.desired_number_scheduled
    if are_new and all(are_new):
        hint = "Apply the change, and check again once that DaemonSet's pods are ready"
        text = f"kschedctl does not simulate what the pods of DaemonSet {agent.full_name} do to a node"
        return _Fault((text,), hint, agent, is_certain=was_short, state="has yet to start there")
    fault = _Fault(
        (f"DaemonSet {agent.full_name} should have a pod on {min(node_names)}",),
        f"Find out why DaemonSet {agent.full_name} creates no pod",
        agent,
        is_certain=True,
        node=min(node_names),
        state="has no pod there",
        commands=(kubectl_command("describe", "daemonset", agent.name, namespace=agent.namespace),),
    )
    return fault if was_short and not are_new else None


def _pod_state(pod: Pod, *, is_bound: bool) -> str:
    """Return the state of a pod that does not work, or else an empty string."""
    if not (is_bound or pod.spec.node_name):
        return "pending"
    statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    if reason := next((status.waiting_reason for status in statuses if status.waiting_reason), ""):
        return f"in {reason}"
    is_unready = any((condition.type, condition.status) == ("Ready", "False") for condition in pod.status.conditions)
    return "not ready" if is_unready else ""


def _inspection_command(pod: Pod, state: str) -> str:
    """Return the command that shows why a bound pod is in some waiting state."""
    if state.endswith("CrashLoopBackOff"):
        return kubectl_command("logs", pod.name, "-n", pod.namespace, "--previous", "--all-containers")
    return kubectl_command("describe", "pod", pod.name, namespace=pod.namespace)


def csi_agents(cluster: ClusterState, driver: str) -> list[DaemonSet]:
    """Return the node plugins that are named for a CSI driver, or for one of its topology labels."""
    return _agents(cluster, "csi", _maker(driver))


def csi_provisioners(cluster: ClusterState, driver: str) -> list[Deployment | StatefulSet | DaemonSet]:
    """Return the workloads that run a provisioner, and are named for a CSI driver."""
    return [
        workload
        for workload in lasting_workloads(cluster.objects)
        if _mentions(workload, "provisioner", _maker(driver))
    ]


def network_agents(cluster: ClusterState) -> list[DaemonSet]:
    """Return the CNI plugins."""
    return list(filter(is_network_plugin, cluster.objects.all(DaemonSet).values()))


def _mentions(workload: Deployment | StatefulSet | DaemonSet, *words: str) -> bool:
    text = " ".join([workload.name, *(container.image for container in workload.spec.template.spec.containers)])
    return all(word and re.search(rf"\b{re.escape(word)}", text) for word in words)


def _device_plugins(cluster: ClusterState, resource: str) -> list[DaemonSet]:
    """Return the device plugins that are named for a resource's domain. Each mounts the kubelet's socket directory."""
    words = [word for word in resource.partition("/")[0].split(".") if word not in _COMMON_WORDS]
    return _agents(cluster, "device-plugin", _maker(resource)) or [
        agent
        for agent in _agents(cluster, *words[-1:] or [""])
        if any("device-plugin" in volume.name for volume in agent.spec.template.spec.volumes)
    ]


def _agents(cluster: ClusterState, *words: str) -> list[DaemonSet]:
    """Return the DaemonSets with all of these words in their name and images, those named for them first."""
    agents = [agent for agent in cluster.objects.all(DaemonSet).values() if _mentions(agent, *words)]
    by_name = [agent for agent in agents if words[0] in agent.name]
    return [agent for agent in by_name if agent.name == words[0]] or by_name or agents


def _labelers(cluster: ClusterState, label: str) -> list[DaemonSet]:
    names = (name for row in NODE_LABELERS if label.startswith(row.prefixes) for name in row.names)
    return next(filter(None, (_agents(cluster, name) for name in names)), [])


def _maker(key: str) -> str:
    """Return the word that names a product in a key, such as `ebs` in topology.ebs.csi.aws.com/zone."""
    return next((word for word in key.partition("/")[0].split(".") if word not in _COMMON_WORDS), "")


def _missing_labels(spec: PodSpec, nodes: Sequence[Node]) -> list[str]:
    required = required_node_affinity(spec)
    terms = required.node_selector_terms if required else ()
    keys = [
        expression.key
        for term in terms
        for expression in term.match_expressions
        if expression.operator in ("In", "Exists", "Gt")
    ]
    return [key for key in dict.fromkeys([*(spec.node_selector or {}), *keys]) if _is_missing(key, nodes)]


def _is_missing(label: str, nodes: Sequence[Node]) -> bool:
    return all(label not in node.metadata.labels for node in nodes)


def _selected(agent: DaemonSet, nodes: Sequence[Node]) -> list[Node]:
    return [node for node in nodes if matches_node(agent.spec.template.spec, node)]


def _names(nodes: Sequence[Node]) -> str:
    return nodes_phrase([node.name for node in nodes])
