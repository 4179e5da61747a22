"""Nonexistent nodes returned by extenders. kube-scheduler binds pods to them, and the pods never run."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome


def unknown_node_error(decision: Decision) -> str:
    """Return the error message for a decision that selected a nonexistent node."""
    node = str(decision.selected_node)
    return (
        f'extender "{decision.unknown_nodes[node]}" returned node "{node}", which is not in the cluster; '
        "kube-scheduler would bind the pod to it, where it cannot run"
    )


def fail_if_unknown_node(decision: Decision) -> Decision:
    """Return the decision, converted to an error if it selected a nonexistent node."""
    if not decision.selected_unknown_node:
        return decision
    return decision.updated(outcome=Outcome.ERROR, message=unknown_node_error(decision), selected=None)
