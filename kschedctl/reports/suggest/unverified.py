"""Next steps for an unschedulable pod that has no good fix. They are not verified by simulation."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from kschedctl.framework.cause import Cause, CauseCode
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.well_known import HOSTNAME, UNREACHABLE_TAINT
from kschedctl.reports.explain.cause import SHORTAGES, depth, hardest_reasons, reasons_by_node
from kschedctl.reports.explain.model import DeviceHolder, Holder, ReasonGroup
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.reports.sentences import listed
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.reports.suggest.sentences import FALLBACK

ADVICE_BY_OUTCOME: Final[Mapping[str, str]] = {
    "NoProfile": "Check that a scheduler with that name runs in the cluster; without one, the pod stays Pending. "
    "To simulate it, pass its KubeSchedulerConfiguration with --scheduler-config FILE",
    "Gated": "Check the controller that should remove the scheduling gate, or create the pod group and all its pods",
    "Invalid": "Correct the manifest, which the API server would reject",
}

_STATUS_TAINTS: Final = ("node.", "karpenter.sh/", "ToBeDeletedByClusterAutoscaler")
"""Prefixes of taints that mark a faulty or departing node. No pod should tolerate them to get scheduled."""
_NO_POOL: Final = (
    "Check the required labels (kubectl get nodes --show-labels). If they are right, add nodes that have them"
)
_NO_DOMAIN: Final = (
    'Add nodes with other values of the label "{key}", one value for each conflicting pod or group, '
    "or run fewer of them"
)
_REPELLED: Final = (
    "Ask the owner of those pods whether their rule should apply to this pod. If so, it needs a node without "
    "them, and a new node starts with DaemonSet pods only"
)
_LARGER_NODE: Final = "Check the {key} request. If the pod really needs that much, add a larger node type"
_PINNED: Final = (
    "The pod selects its node by {key}. Check that name; unless the pod needs that node's data or hardware, "
    "select a label that several nodes have"
)
_RESERVED: Final = (
    ". It requests no {key}, and the taint reserves those nodes for pods that do. "
    "Tolerate the taint only if the pod must run next to them"
)
_UNKNOWN: Final = "Check each node's reasons with: kschedctl explain POD -o wide"
_ADVICE_BY_CAUSE: Final[Mapping[str, str]] = {
    CauseCode.INSUFFICIENT_RESOURCE: "Check whether other pods on {nodes} can move or finish to free {key}",
    CauseCode.TOO_MANY_PODS: "Check whether other pods on {nodes} can move or finish",
    CauseCode.CORDONED: "Only nodes that are out of service suit the pod. Replace them, or wait for their return",
    CauseCode.UNTOLERATED_TAINT: "Check whether the pod belongs on the nodes with taint {key}. "
    "If it does, tolerate the taint. If not, change the pod's node selection or add untainted nodes",
    CauseCode.NODE_NAME: "Check that spec.nodeName names an existing node",
    CauseCode.NODE_SELECTOR: _NO_POOL,
    CauseCode.NODE_AFFINITY: _NO_POOL,
    CauseCode.PROFILE_NODE_AFFINITY: "The pod could use {nodes}, but its scheduler profile forbids that. "
    "If it can run elsewhere, let its nodeSelector or node affinity allow the profile's nodes",
    CauseCode.NODE_FEATURE: "Upgrade or configure a node's kubelet to support {key}",
    CauseCode.HOST_PORT: "Check whether both pods need host port {key}. If so, they need separate nodes",
    CauseCode.POD_AFFINITY: "Check that the pods that the affinity selects run on nodes that this pod can use",
    CauseCode.POD_ANTI_AFFINITY: _NO_DOMAIN,
    CauseCode.EXISTING_POD_ANTI_AFFINITY: _NO_DOMAIN,
    CauseCode.SPREAD_SKEW: "Check why the {key} domain with the fewest pods cannot take another. "
    "By default, failed and cordoned nodes still count for the spread; "
    "to ignore them, set nodeTaintsPolicy: Honor in the constraint",
    CauseCode.SPREAD_MIN_DOMAINS: "Lower minDomains in the spread constraint, or add nodes in another {key} domain",
    CauseCode.SPREAD_LABEL: "Check the spelling of topologyKey {key}, and why the nodes lack that label",
    CauseCode.PVC_UNUSABLE: "Check the PVC's status and events (kubectl describe pvc)",
    CauseCode.VOLUME_NOT_FOUND: "Check whether the PVC's PersistentVolume still exists (kubectl get pv)",
    CauseCode.VOLUME_TOPOLOGY: "The volume cannot move, so the pod is down until a node can reach it. "
    "Keep a node available there, or accept the downtime",
    CauseCode.VOLUME_IN_USE: "Wait until the other pod releases the volume, or give each pod its own PVC",
    CauseCode.STORAGE_CAPACITY: "Add storage capacity for the StorageClass, or request a smaller volume",
    CauseCode.NO_MATCHING_VOLUME: "Create a PersistentVolume that matches the PVC",
    CauseCode.VOLUME_ATTACH_LIMIT: "Add nodes, or use an instance type that allows more attached volumes",
    CauseCode.DEVICES: "Check whether matching devices exist, and whether their users can release them "
    "(kubectl get resourceslices,resourceclaims -A)",
    CauseCode.RESIZE: "Check the pod's resize status (kubectl describe pod)",
}


def next_steps(
    reasons: Sequence[ReasonGroup],
    fixes: Sequence[SuggestionReport] = (),
    holders: Sequence[DeviceHolder] = (),
    users: Sequence[Holder] = (),
    unrequested_devices: Sequence[str] = (),
) -> Iterator[str]:
    """Yield what to do about the closest nodes' main reason, unless a verified fix addresses the cause.

    `holders` and `users` are the pods that occupy devices and other resources, if they are known.
    """
    if (main := _main_reason(reasons)) is None:
        return
    reason, nodes = main
    code = reason.cause.code
    if not all(map(_is_last_resort, fixes)):
        has_own_rule = any(r.cause.code == CauseCode.POD_ANTI_AFFINITY for r in reasons)
        is_repelled = code == CauseCode.EXISTING_POD_ANTI_AFFINITY and not has_own_rule
        if is_repelled and fixes[0].changes[0].kind == "new-node":
            yield _REPELLED
        return
    if code == CauseCode.DEVICES and (holders or reason.cause.name):
        yield _release_advice(reason.cause, holders)
        return
    advice = _ADVICE_BY_CAUSE.get(code, _UNKNOWN)
    if code == CauseCode.INSUFFICIENT_RESOURCE and reason.too_large:
        advice = _LARGER_NODE
    elif code in (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY) and reason.cause.key == HOSTNAME:
        advice = _PINNED
    elif code == CauseCode.UNTOLERATED_TAINT and reason.cause.key.startswith(_STATUS_TAINTS):
        advice = _ADVICE_BY_CAUSE[CauseCode.CORDONED]
    elif code == CauseCode.UNTOLERATED_TAINT and reason.cause.key in unrequested_devices:
        selects = any(r.cause.code in (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY) for r in reasons)
        advice = (
            "Change the pod's node selection to allow other nodes" if selects else "Add other nodes"
        ) + _RESERVED
    elif code in SHORTAGES and any(r.cause.code == CauseCode.POD_AFFINITY for r in reasons):
        if largest := next((user for user in users if _is_movable(user, reason, nodes)), None):
            yield _move_advice(largest)
            return
        advice += ", except those that the affinity needs"
    elif code in SHORTAGES and not fixes:
        advice += ", or add capacity that this pod can use"
    yield advice.format(key=reason.cause.key, nodes=nodes_phrase(nodes))


def failed_domain_step(reasons: Sequence[ReasonGroup], spec: PodSpec, failed_keys: Collection[str]) -> str:
    """Return advice if a spread constraint counts a domain of `failed_keys` whose nodes are all unreachable."""
    main = _main_reason(reasons)
    if (
        main is None
        or main[0].cause.code != CauseCode.SPREAD_SKEW
        or (key := main[0].cause.key) not in failed_keys
    ):
        return ""
    if not any(reason.cause.key == UNREACHABLE_TAINT for reason in reasons):
        return ""
    for constraint in spec.topology_spread_constraints:
        is_deciding = (constraint.topology_key, constraint.when_unsatisfiable) == (key, "DoNotSchedule")
        if is_deciding and constraint.node_taints_policy != "Honor":
            domain = "node" if key == HOSTNAME else "zone"
            also = f", and keep minDomains at or below the number of remaining {domain}s"
            return (
                f"Set nodeTaintsPolicy: Honor in its spread constraint{also if constraint.min_domains else ''}. "
                f"The failed {domain} still counts, with 0 replicas, so any other {domain} would exceed maxSkew"
            )
    return ""


def is_alternative(reasons: Sequence[ReasonGroup], fixes: Sequence[SuggestionReport]) -> bool:
    """Check whether the first fix differs from the next step. For a constraint, a new node carries that step out."""
    if not fixes or (main := _main_reason(reasons)) is None:
        return False
    adds_node = any(change.kind == "new-node" for change in fixes[0].changes)
    return not adds_node or main[0].cause.code in (*SHORTAGES, CauseCode.DEVICES)


def fallback_clause(reasons: Sequence[ReasonGroup]) -> str:
    """Return the words that introduce an alternative to the next step."""
    main = _main_reason(reasons)
    code = main[0].cause.code if main else None
    too_large = main is not None and main[0].too_large and code == CauseCode.INSUFFICIENT_RESOURCE
    if code == CauseCode.PROFILE_NODE_AFFINITY:
        return "If it must run there"
    return "Otherwise" if too_large else FALLBACK


def _main_reason(reasons: Sequence[ReasonGroup]) -> tuple[ReasonGroup, list[str]] | None:
    """Return the closest nodes' hardest reason, and the nodes on which it is the hardest."""
    pairs = hardest_reasons(reasons)
    if len(pairs) < 2 or depth(pairs[0][0]) < depth(pairs[1][0]):
        return next(iter(pairs), None)
    by_node = reasons_by_node(reasons)
    reason = min(by_node.values(), key=lambda own: list(map(depth, own)))[0]
    return reason, [node for node, own in by_node.items() if own[0] is reason]


def _is_movable(user: Holder, reason: ReasonGroup, nodes: Sequence[str]) -> bool:
    return (
        user.node in nodes
        and user.resource == reason.cause.key
        and not (user.stays or user.needed_by_affinity)
    )


def _move_advice(user: Holder) -> str:
    text = (
        f"Free {user.resource} on {user.node}, which satisfies the affinity: ask the owner of {user.pod} to move it. "
        f"To see where else it fits, run kschedctl explain {shlex.quote(user.pod)} on the same cluster input"
    )
    return text if user.owner else f"{text}. It has no controller, so an eviction would delete it permanently"


def _release_advice(cause: Cause, holders: Sequence[DeviceHolder]) -> str:
    """Name the users of the devices. Without `holders`, only the one in `cause` is known."""
    name = f"{cause.namespace}/{cause.name}"
    pods = list(dict.fromkeys(pod for holder in holders for pod in holder.pods))
    if pods or (not holders and cause.kind == "Pod"):
        noun, their = ("pods", "their") if pods[1:] else ("pod", "its")
        return (
            f"Check whether {noun} {listed(pods or [name], 3)} can finish or move to release {their} devices"
        )
    return f"Check whether ResourceClaim {listed([holder.claim for holder in holders] or [name], 3)} can be released"


def _is_last_resort(fix: SuggestionReport) -> bool:
    kinds = {change.kind for change in fix.changes}
    return fix.risk == "disruptive" or (
        fix.risk != "safe" and kinds <= {"request", "pod-limit", "new-node", "profile"}
    )
