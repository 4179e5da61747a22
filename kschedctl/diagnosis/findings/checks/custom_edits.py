"""Checks for the edits of custom resources that an operator refuses, or is not known to carry out."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.workloads.workload import setting_of, user_facing_key
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, SettledCluster
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.text.phrases import as_clause
from kschedctl.simulation.stages import Stage

CUSTOM_EDIT = register(
    "custom-edit",
    Stage.APPLY,
    Weight.UNKNOWN,
    "An operator is not known to carry out an edit of its custom resource. A blocker if it is known to refuse it.",
    "an operator may refuse {}",
    "Check in the operator's documentation that it supports this edit",
    alternative="Look in the operator's documentation for another way to make this change",
    excuse=Excuse.SHARED,
)
_MAX_EVIDENCE: Final = 3
_NODE_LABEL: Final = "kschedctl.dev/may-require-node-label"
"""The pod annotation in which a row names a node label that only some versions of its operator require."""


@runs_on(AppliedObjects)
def edit_objections(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report one finding for each custom resource. A refusal hides the doubts."""
    release = manifests.release
    by_resource = group_pairs((objection.resource, objection) for objection in release.objections)
    applied = set(map(user_facing_key, release.embedded_templates)) if by_resource else set()
    for key in sorted(by_resource.keys() & applied):
        refusals = [objection for objection in by_resource[key] if objection.is_refused]
        objections = refusals or by_resource[key]
        evidence = [objection.evidence for objection in objections[:_MAX_EVIDENCE]]
        if len(objections) > _MAX_EVIDENCE:
            evidence.append(f"In all, {len(objections)} fields are affected.")
        outcome = f"refuses it: {as_clause(evidence[0])}" if refusals else "may not carry out this manifest"
        yield CUSTOM_EDIT.finding(
            f"the operator of {title_of(key)} {outcome}",
            [key],
            weight=blocker_if(bool(refusals)),
            place=release.locate_field(key, objections[0].path),
            blocks=[key] if refusals else (),
            next_step="Correct that field, or set it back to its earlier value"
            if refusals
            else objections[0].next_step,
            settings=[setting_of(key, *objection.path) for objection in objections if objection.path],
            evidence=evidence[1:] if refusals else evidence,
            can_change="no" if all(objection.is_cautious for objection in objections) else "both",
        )


@runs_on(SettledCluster)
def version_dependent_placement(settled: SettledCluster) -> Iterator[Finding]:
    """Report the pods that got a node which another version of their operator rules out."""
    api_state = settled.result.api_state
    labels = {}
    for task in settled.result.tasks if settled.release and settled.release.operator_objects is not None else ():
        if (pod := api_state.pod(task.key)) and (label := pod.metadata.annotations.get(_NODE_LABEL)):
            node = api_state.find(Node, pod.spec.node_name)
            if node is not None and label not in node.metadata.labels:
                labels[task.workload] = label
    for key, label in labels.items():
        yield CUSTOM_EDIT.finding(
            f"some versions of the operator of {title_of(key)} require the node label {label}",
            [key],
            evidence=["One of its pods is scheduled on a node without that label."],
            next_step=f"Add the label {label} to those nodes",
            can_change="yes",
        )
