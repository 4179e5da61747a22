"""Explain rejections that depend on other pods: topology spread, pod affinity, anti-affinity and host ports.

For example, kube-scheduler says that the nodes in zones a and b violate a spread constraint. The useful fact is that
the next pod must go to zone c, where too little cpu is free.

A "domain" is one value of a topology key, such as one zone. `attempt.main` is the main reason for which the pod's
nodes reject it. Most functions yield a `Remark` only if they apply. A remark's `reason` offers a headline.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import compress
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.plugins.explanations.spread import domain_name
from kschedctl.control_plane.scheduler.plugins.spread_counts import PLUGIN_NAME, HardConstraintCounts
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.diagnosis.causes.base import ComparisonCause, Remark, named
from kschedctl.diagnosis.causes.facts import FailedAttempt, Origin, PodFacts
from kschedctl.diagnosis.causes.filter_wording import new_domain_phrase
from kschedctl.diagnosis.causes.hint_parts import HintAction, HintPart
from kschedctl.diagnosis.causes.last_resorts import NEXT_TO_ONE_POD
from kschedctl.diagnosis.causes.naming import alternatives, domain_noun, listed, title, titles
from kschedctl.diagnosis.causes.pods.pod_affinity_fixes import weaker_anti_affinity
from kschedctl.diagnosis.causes.reasons import ReasonGroup, only_rejected_by, rejected_nodes
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, LastResort, patch_candidate
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.patches.json_patch import add_op, pointer
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import host_ports
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import SelectorError, parse_label_selector
from kschedctl.objects.text.phrases import format_names, lower_first, plural
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.products.service_load_balancers import HOST_PORT_BALANCERS
from kschedctl.whatif.own_nodes import marks_out_of_service
from kschedctl.whatif.pod_distribution import counted_nodes
from kschedctl.whatif.template_proposals import in_template

AVOIDED_WORKLOAD: Final = "AvoidedWorkload"
_SPREAD_LIMITS: Final = (CauseCode.SPREAD_SKEW, CauseCode.SPREAD_MIN_DOMAINS)

_UNUSED_PORT: Final = 61_999
"""It stands for the port that the user chooses."""


class TooFewDomains(ComparisonCause, frozen=True, kw_only=True):
    """A spread constraint or an anti-affinity needs more values of its topology key than the nodes have.

    Attributes:
        topology_key: The key.
        values: Its values on the eligible nodes.
        needed: The number of values that the rule needs.
        spreads_over_zones: Whether another constraint decides the zone of a new node.
        pod: The pending pod, before admission.
    """

    topology_key: str
    values: list[str]
    needed: int
    spreads_over_zones: bool
    pod: Pod | None = None

    @property
    def _is_spread(self) -> bool:
        return self.code == CauseCode.SPREAD_MIN_DOMAINS

    def text(self) -> str:
        """See `BlockCause.text`."""
        noun = domain_noun(self.topology_key)
        if self._is_spread:
            return (
                f"its spread constraint has minDomains {self.needed}, "
                f"but its nodes span only {plural(len(self.values), noun)}"
            )
        return (
            f"its anti-affinity needs a different {noun} for each of {self.needed} replicas, "
            f"but its nodes span only {len(self.values)}"
        )

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        rule = "a spread constraint's minDomains" if self._is_spread else "required pod anti-affinity"
        return f"{rule} needs more values of {self.topology_key} than the nodes have"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        new_node = f"a node with another {self.topology_key}"
        if self.spreads_over_zones:
            new_node += " in a zone with the fewest replicas"
        return f"Add {new_node}"

    def hint_parts(self) -> Sequence[HintPart]:
        """See `BlockCause.hint_parts`."""
        return [HintPart(HintAction.ADD_DOMAIN, self.hint())]

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        return self.revised_hint or self.hint()

    def candidates(self) -> Iterator[CandidateStep]:
        """Yield the weaker rules. A test of one pod would fail them, because the other replicas keep the old rule."""
        yield from super().candidates()
        kinds = (FixKind.AFFINITY_RELAX, FixKind.AFFINITY_DROP)
        last_resort = LastResort(kinds, f"replicas may share a {domain_noun(self.topology_key)}")
        if self.pod is not None and not self._is_spread:
            for step in weaker_anti_affinity(self.pod, self.topology_key):
                yield from last_resort.with_condition((step,))


def too_few_domains(facts: PodFacts) -> TooFewDomains | None:
    """Return a cause if the pod's nodes span fewer domains than its minDomains or its anti-affinity needs."""
    code = facts.main.cause.code
    key = facts.main.cause.key
    spec = facts.pod.pod.spec
    if code not in (CauseCode.POD_ANTI_AFFINITY, CauseCode.SPREAD_MIN_DOMAINS) or key == HOSTNAME:
        return None
    workload = _replicated_owner(facts)
    domains = sorted({node.metadata.labels.get(key, "") for node in facts.nodes})
    if workload is None or not facts.has_one_obstacle or "" in domains:
        return None
    hard_constraints = [
        constraint
        for constraint in spec.topology_spread_constraints
        if constraint.when_unsatisfiable == "DoNotSchedule"
    ]
    is_spread = code == CauseCode.SPREAD_MIN_DOMAINS
    if is_spread:
        rules = [constraint for constraint in hard_constraints if constraint.topology_key == key]
        needed = max((rule.min_domains or 1 for rule in rules), default=0)
        cluster = facts.session.cluster
        nodes = list(compress(cluster.nodes.objects, cluster.present.mask))
        counted = (node for rule in rules for node in counted_nodes(rule, facts.pod, nodes, facts.session))
        domains = sorted({node.metadata.labels[key] for node in counted if key in node.metadata.labels})
    elif _repels_itself(workload, spec, key):
        needed = workload.spec.replicas or 1
    else:
        return None
    if needed <= len(domains):
        return None
    return TooFewDomains(
        code=code,
        owner=named(workload),
        field=f"spec.template.spec.{'topologySpreadConstraints' if is_spread else 'affinity.podAntiAffinity'}",
        topology_key=key,
        values=domains,
        needed=needed,
        spreads_over_zones=key != ZONE and any(constraint.topology_key == ZONE for constraint in hard_constraints),
        pod=facts.pod.pod.source,
    )


def _replicated_owner(facts: PodFacts) -> Deployment | StatefulSet | None:
    """Return the nearest Deployment or StatefulSet among the pod's owners, if there is one."""
    chain = facts.ownership.owner_chain(facts.pod.pod.source) if facts.pod.pod.source else ()
    owners = map(facts.ownership.workload, chain)
    return next((owner for owner in owners if isinstance(owner, Deployment | StatefulSet)), None)


def _repels_itself(workload: Deployment | StatefulSet, spec: PodSpec, topology_key: str) -> bool:
    """Return whether a required anti-affinity term over `topology_key` matches the workload's own pods."""
    try:
        return any(
            term.topology_key == topology_key
            and parse_label_selector(term.label_selector).matches(workload.spec.template.metadata.labels)
            for term in spec.anti_affinity.required
        )
    except SelectorError:
        return False


def emptiest_domains(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline that says in which domains maxSkew needs the next pod, and why the pod cannot run there."""
    cause = attempt.main.cause
    pre_filter_phase = attempt.decision.pre_filter_phase
    if cause.code != CauseCode.SPREAD_SKEW or attempt.origins.daemon_set or pre_filter_phase is None:
        return
    for spread in pre_filter_phase.states.get(PLUGIN_NAME) or ():
        if spread.constraint.topology_key != cause.key:
            continue
        domains, nodes = _emptiest_domains_and_nodes(spread, attempt)
        obstacles = [
            reason for reason in attempt.reasons if reason.cause != cause and not nodes.isdisjoint(reason.nodes)
        ]
        if obstacles:
            yield _skew_remark(domains, obstacles, attempt)


def _emptiest_domains_and_nodes(spread: HardConstraintCounts, attempt: FailedAttempt) -> tuple[list[str], set[str]]:
    """Return the names of the domains with the fewest matching pods, and of the nodes that count in these domains."""
    column = spread.constraint.column
    is_emptiest_domain = spread.eligible_domains & (spread.counts == spread.minimum)
    domains = sorted(domain_name(column.values[index]) for index in np.flatnonzero(is_emptiest_domain))
    # `column.codes` has each node's domain index. A node without the label has -1, and so reads the appended False.
    is_in_emptiest_domain = np.append(is_emptiest_domain, False)[column.codes]
    rows = np.flatnonzero(spread.eligible & is_in_emptiest_domain)
    node_names = attempt.cluster.nodes.names
    return domains, {node_names[row] for row in rows if row < len(node_names)}


def _skew_remark(emptiest: list[str], obstacles: list[ReasonGroup], attempt: FailedAttempt) -> Remark:
    """Word the `obstacles` in the `emptiest` domains."""
    noun = domain_noun(attempt.main.cause.key)
    place = f"one of the {noun}s {listed(emptiest, 2)}" if len(emptiest) > 1 else f"{noun} {emptiest[0]}"
    preposition = "on" if noun == "node" else "in"
    problems = list(dict.fromkeys(_obstacle_text(reason, attempt) for reason in obstacles))
    if len(problems) > 1 and all(reason.cause.code == CauseCode.UNTOLERATED_TAINT for reason in obstacles):
        problems = ["whose taints it does not tolerate"]
    hint = ""  # The filter's own advice is to add capacity there.
    if all(reason.is_lasting_taint for reason in obstacles):
        hint = "Set nodeTaintsPolicy: Honor in the spread constraint, so that those tainted nodes do not count"
    elif any(reason.cause.code == CauseCode.VOLUME_TOPOLOGY for reason in obstacles):
        hint = f"Raise maxSkew, or copy the volume's data to a new PVC {preposition} {place}"
    constraint = "its spread constraint"
    if any(reason.cause.code in _SPREAD_LIMITS for reason in obstacles):
        constraint += f" over {attempt.main.cause.key}"
    return Remark(
        "EmptiestDomain",
        "",
        hint,
        reason=f"{constraint} needs the next pod {preposition} {place}, {' or '.join(problems[:2])}",
    )


def _obstacle_text(reason: ReasonGroup, attempt: FailedAttempt) -> str:
    """Say why the pod cannot run in a domain, as a relative clause."""
    code = reason.cause.code
    key = reason.cause.key
    if code == CauseCode.UNTOLERATED_TAINT:
        return f"where taint {key} keeps it out"
    if code == CauseCode.INSUFFICIENT_RESOURCE:
        return f"where too little {key} is free"
    if code == CauseCode.CORDONED:
        return f"which is {'being drained' if attempt.is_departing(reason.nodes[0]) else 'cordoned'}"
    if code == CauseCode.VOLUME_TOPOLOGY:
        return "where it cannot reach its volume"
    if code in (CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY):
        return "where pod anti-affinity keeps it out"
    if code in _SPREAD_LIMITS:
        return f"where its constraint over {key} allows no more"
    if code == CauseCode.HOST_PORT:
        return f"where host port {key} is taken"
    if code == CauseCode.TOO_MANY_PODS:
        return "where the pod limit is reached"
    if requirement := attempt.origins.by_cause.get(reason.cause, Origin()).requirement:
        return f"which {requirement} rules out"
    return f"where {reason.plugin} rejects it"


def repelled_workloads(attempt: FailedAttempt) -> list[WorkloadKey]:
    """Return the workloads whose pods the pod's anti-affinity avoids, in the domains of its nodes."""
    key = attempt.main.cause.key
    terms = [term for term in attempt.decision.pod.pod_class.terms.required_anti if term.topology_key == key]
    domains = {attempt.node(name).metadata.labels.get(key) for name in attempt.nodes}
    nodes = (node.name for node in attempt.cluster.nodes.objects if node.metadata.labels.get(key) in domains)
    one_pod_per_class = {record.pod_class.index: record for record in attempt.pods_on(nodes)}.values()
    avoided_pods = (record for record in one_pod_per_class if any(selects(term, record, attempt) for term in terms))
    return sorted({attempt.owner_of(record) for record in avoided_pods})


def too_few_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline if an anti-affinity allows one replica per node, and there are more replicas than nodes."""
    cause = attempt.main.cause
    if (cause.code, cause.key) != (CauseCode.POD_ANTI_AFFINITY, HOSTNAME):
        return
    workload = attempt.cluster.objects.ownership.workload(attempt.workload)
    if not isinstance(workload, Deployment | StatefulSet) or not _repels_itself(workload, attempt.spec, HOSTNAME):
        return
    # A volume restricts only one replica to some nodes.
    has_volume = any(reason.cause.code == CauseCode.VOLUME_TOPOLOGY for reason in attempt.reasons)
    replicas = replica_count(workload) or 0
    node_count = len(attempt.eligible_nodes)
    if has_volume or replicas <= node_count:
        return
    nodes_text = plural(node_count, "usable node")
    hint = _more_nodes_hint(attempt, replicas - node_count)
    yield Remark(
        "TooFewNodes",
        "",
        hint=hint.text,
        hint_parts=(hint,),
        candidates=tuple(_fewer_replicas(attempt, node_count)),
        reason=f"its anti-affinity allows one pod per node, but its {replicas} replicas have only {nodes_text}",
    )


def _more_nodes_hint(attempt: FailedAttempt, count: int) -> HintPart:
    """Advise how replicas that repel each other get `count` more nodes. Overlapping drains need no new ones."""
    cordons = [reason for reason in attempt.reasons if reason.cause.code == CauseCode.CORDONED]
    passing_codes = (CauseCode.CORDONED, CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY)
    unusable = rejected_nodes(reason for reason in attempt.reasons if reason.cause.code not in passing_codes)
    cordoned = rejected_nodes(cordons) - unusable - attempt.origins.spared
    if not 1 < count <= len(cordoned):
        example = attempt.origins.example_node(attempt.nodes)
        return HintPart(HintAction.COPY_NODE, f"Add {plural(count, 'node')} like {example}", example)
    for name in only_rejected_by(cordons[0], attempt.reasons):
        if name in cordoned and not attempt.is_departing(name):
            return HintPart(
                HintAction.OTHER, f"Stop any drain of {name} and uncordon it. Then drain one node at a time"
            )
    return HintPart(
        HintAction.OTHER,
        "Drain one node at a time, and uncordon or replace it before the next. One replica is pending meanwhile",
    )


def _fewer_replicas(attempt: FailedAttempt, count: int) -> Iterator[CandidateStep]:
    """Yield the step that scales a Deployment down to `count` replicas, one for each usable node.

    Yield nothing if that leaves a single replica, or if a node is only out of service. A StatefulSet is never scaled
    down, because its replicas may hold data or form a quorum.
    """
    node_may_return = any(marks_out_of_service(reason.cause) for reason in attempt.reasons)
    if attempt.workload.kind != "Deployment" or count < 2 or node_may_return:
        return
    operation = add_op(count, "spec", "replicas")
    warning = "Do so only if that many can carry the load."
    step = patch_candidate(
        FixKind.SCALE_DOWN, f"Lower replicas to {count}", named(attempt.workload), operation, warning
    )
    yield replace(step, risk=Risk.TRADE_OFF)


def host_port_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield where a host port comes from if that is no hostPort in a manifest: from a Service, or from hostNetwork."""
    for balancer in HOST_PORT_BALANCERS:
        if name := pod.labels.get(balancer.name_label):
            service = WorkloadKey("Service", pod.labels.get(balancer.namespace_label, ""), name)
            yield Origin(
                hint=f"Give {title(service)} another port than {cause.key}, or share that port through an Ingress"
            )
    if pod.spec.host_network:
        edit = f"Make the program listen on another port than {cause.key}"
        operations = (
            add_op(_UNUSED_PORT, "spec", field, index, "ports", port_index, name)
            for field, index, container in pod.spec.indexed_containers()
            for port_index, port in enumerate(container.ports)
            if f"{port.container_port}/{port.protocol or 'TCP'}" == cause.key
            for name in ("containerPort", "hostPort")
        )
        workload = root_owner(pod, objects)
        patch = ProposedPatch.of(workload, *in_template(workload, operations))
        yield Origin(
            hint=f"{edit}, and change its containerPort and any hostPort. "
            "If the port's holder does the same job, run only one on each node",
            proposals=(Proposal.testing(edit, patches=[patch]),),
            remarks=(Remark("HostNetwork", "with hostNetwork: true, each containerPort is a host port"),),
        )


def port_daemon_set(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a remark that new nodes do not help, if a DaemonSet holds the host port that an ordinary pod needs."""
    cause = attempt.main.cause
    # `cause.name` is the pod that holds the port, and is empty if different pods hold it on several nodes.
    if cause.code != CauseCode.HOST_PORT or cause.name or is_daemon_set_pod(attempt.decision.pod.pod):
        return
    for record in (record for record in attempt.pods_on(attempt.nodes[:1]) if is_daemon_set_pod(record.pod)):
        if any(f"{port}/{protocol}" == cause.key for _, protocol, port in host_ports(record.pod.spec)):
            yield Remark("PortHolder", "the DaemonSet would take that port on new nodes too")
            return


def selects(term: AffinityTerm, record: PodRecord, attempt: FailedAttempt) -> bool:
    """Return whether an affinity term matches a pod."""
    namespace = attempt.cluster.objects.find(Namespace, record.namespace)
    return term.matches(record.namespace, namespace.metadata.labels if namespace else {}, record.pod.labels)


def repelling_workloads(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline that names the other workloads from which an anti-affinity keeps the pod: theirs or its own."""
    if attempt.is_shortage:
        yield from _avoided_workloads(attempt)
    if attempt.main.cause.code != CauseCode.EXISTING_POD_ANTI_AFFINITY:
        return
    pod = attempt.decision.pod
    owners = set[WorkloadKey]()
    label_keys = set[str]()
    for record in attempt.pods_on(attempt.cluster.nodes.names):
        for term in record.pod_class.terms.required_anti:
            if selects(term, pod, attempt):
                owners.add(attempt.owner_of(record))
                label_keys.update(requirement.key for requirement in term.selector.requirements)
    if other_workloads := sorted(owners - {attempt.owner_of(pod)}, key=str):
        names = titles(other_workloads)
        nodes = attempt.origins.named_nodes(attempt.nodes, attempt.narrowing)
        labels = pod.pod.labels
        labels_text = ", ".join(f"{key}={labels[key]}" for key in sorted(label_keys) if key in labels)
        addition = HintPart(HintAction.ADD_DOMAIN, f"Add {new_domain_phrase(attempt.main.cause.key)}")
        edit = HintPart(HintAction.OTHER, f"Narrow the podAntiAffinity of {names} if it is not meant for this pod")
        yield Remark(
            "RepellingWorkload",
            f"that podAntiAffinity selects this pod by its label {labels_text}" if labels_text else "",
            f"{addition.text}, or {lower_first(edit.text)}",
            hint_parts=(addition, edit),
            reason=f"the anti-affinity of {names} keeps it off {nodes}",
        )


def _avoided_workloads(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline if only the pod's anti-affinity to other workloads closes most nodes, and the rest are full."""
    rules = (reason for reason in attempt.reasons if reason.cause.code == CauseCode.POD_ANTI_AFFINITY)
    rule = next(rules, None)
    if rule is None:
        return
    nodes_with_room = only_rejected_by(rule, attempt.reasons)
    other_nodes = set(attempt.eligible_nodes).difference(nodes_with_room)
    if len(nodes_with_room) <= len(other_nodes) or not other_nodes.issubset(attempt.main.nodes):
        return
    avoided = repelled_workloads(replace(attempt, main=rule, nodes=nodes_with_room))
    if avoided and attempt.workload not in avoided:  # Replicas that repel each other are meant to need more nodes.
        yield Remark(
            AVOIDED_WORKLOAD,
            "",
            settings=(Setting(path=pointer(*rule.field_path)),),
            reason=f"its anti-affinity to {titles(avoided)} keeps it off {plural(len(nodes_with_room), 'node')} "
            f"with free capacity, and the rest lack {attempt.main.cause.key}",
        )


def terms_met_separately(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline if each affinity term matches some pod, but no single pod matches all terms as it must."""
    terms = attempt.decision.pod.pod_class.terms.required if attempt.main.cause.code == CauseCode.POD_AFFINITY else ()
    if len(terms) < 2:
        return
    pod_by_class = {record.pod_class.index: record for record in attempt.pods_on(attempt.cluster.nodes.names)}
    classes_per_term = []
    for term in terms:
        matching_classes = {index for index, record in pod_by_class.items() if selects(term, record, attempt)}
        classes_per_term.append(matching_classes)
    if all(classes_per_term) and not set.intersection(*classes_per_term):
        yield Remark(
            "SeparateMatches",
            "",
            "Keep one podAffinity term and make the others preferred, or give one pod the labels of all terms",
            reason=f"its pod affinity needs one pod that matches its {len(terms)} terms together, "
            "but only different pods match them",
            last_resorts=(NEXT_TO_ONE_POD,),
        )


def _namespace_mismatch_text(term: AffinityTerm, namespaces: list[str], attempt: FailedAttempt) -> str:
    """Say on which label the term's namespaceSelector misses the namespace of the matching pods.

    Return an empty string if the pods are in several `namespaces`, or if no required label explains the miss.
    """
    namespace = attempt.cluster.objects.find(Namespace, namespaces[0])
    if namespace is None or len(namespaces) > 1:
        return ""
    for rule in term.namespace_selector.requirements:
        value = namespace.metadata.labels.get(rule.key)
        if rule.operator in ("In", "=") and not rule.accepts(value):
            wanted = f"{rule.key}={alternatives(sorted(rule.values))}"
            actual = "no such label" if value is None else f"{rule.key}={value}"
            return f"its pod affinity selects namespaces with {wanted}, but namespace {namespaces[0]} has {actual}"
    return ""


def matches_in_other_namespaces(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a headline if the pods that an affinity term asks for run only in namespaces that it does not search."""
    terms = attempt.decision.pod.pod_class.terms.required if attempt.main.cause.code == CauseCode.POD_AFFINITY else ()
    for term in terms:
        records = attempt.pods_on(attempt.cluster.nodes.names)
        matches = [record for record in records if term.selector.matches(record.pod.labels)]
        if matches and not any(selects(term, record, attempt) for record in matches):
            namespaces = sorted({record.namespace for record in matches})
            names = format_names(namespaces, 3)
            selector_mismatch = _namespace_mismatch_text(term, namespaces, attempt)
            yield Remark(
                "OtherNamespace",
                "the required pods run only in that namespace" if selector_mismatch else "",
                f"Add {names} to the namespaces of the podAffinity term",
                reason=selector_mismatch
                or f"its pod affinity does not search namespace {names}, where the matching pods run",
            )
            return
