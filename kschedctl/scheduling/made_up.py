"""Nonexistent nodes returned by extenders. kube-scheduler binds pods to them, and the pods never run."""

from __future__ import annotations

from kschedctl.scheduling.decision import Decision, Outcome


def error_of_made_up(decision: Decision) -> str:
    """Return the error message for a decision that selected a nonexistent node."""
    node = str(decision.selected_node)
    return (
        f'extender "{decision.made_up[node]}" returned node "{node}", which is not in the cluster; '
        "kube-scheduler would bind the pod to it, where it cannot run"
    )


def unless_made_up(decision: Decision) -> Decision:
    """Return the decision, converted to an error if it selected a nonexistent node."""
    if not decision.takes_made_up:
        return decision
    return decision.with_(outcome=Outcome.ERROR, message=error_of_made_up(decision), selected=None)
