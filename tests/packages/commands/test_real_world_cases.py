"""Situations from public reports: the full output at 80 columns, and the facts that it must convey."""

from __future__ import annotations

from pathlib import Path

import pytest

_FOLDER = "fixtures/cases"
_GALLERY = Path(__file__).parents[2] / "gallery" / "commands"
_EXPLAINED = {
    "02-anti-affinity-symmetric-existing": [
        "anti-affinity",
        "Add 1 node like n1",
    ],
    "04-affinity-only-node-is-pod-full": ["is at its limit of", "maxPods on n1 from 4 to 8"],
    "06-affinity-to-lower-priority-victim": [
        "Blocked by: default/filler-0 requests 3 cpu (priority 0, no controller) Preemption:",
        "matches default/cache-0 on n1",
        "the pod that the affinity needs",
    ],
    "08-spread-nodetaintspolicy-honor": [
        "can be scheduled on w3",
        "only because of nodeTaintsPolicy: Honor; with the default, Ignore",
    ],
    "10-spread-rolling-update-old-revision": [
        "web-plain can be scheduled on za-1",
        "web-keyed can be scheduled on zb-1",
    ],
    "12-spread-missing-topology-label": ["example.com/rack is the right key, label n1"],
    "14-spread-mindomains-too-few-zones": ["Lower minDomains to 2 for the spread"],
    "16-preempt-pdb-reprieved-victim": [
        "fits only by preempting 1 pod",
        "Pod high has no controller and is not recreated",
        "to avoid the eviction, add 1 node",
        "picks worker1, evicting default/high (priority 1000)",
    ],
    "18-preempt-policy-never-overprovision": [
        "preemptionPolicy: Never",
        "is a placeholder",
        "Add 1 node like n1",
    ],
    "20-preempt-latest-start-is-daemonset": [
        "DaemonSet pod probe-ds-x stays pending",
        "Possible on n1, evicting default/probe-ds-x (priority 0)",
    ],
    "22-request-larger-than-node-unresolvable": [
        "1 of 2 pods can be scheduled after preempting default/bulk-0",
        "no node has more than 16 cpu allocatable",
    ],
    "24-added-affinity-vs-daemonset": ["The scheduler profile's addedAffinity requires"],
    "26-prefer-noschedule-is-score-only": ["small can be scheduled on n2", "large can be scheduled on n1"],
    "28-node-affinity-gt-with-float": ["Change node affinity to build Gt 150"],
    "30-node-name-differs-from-hostname-label": [
        "can be scheduled on worker-a",
        "only reachable on host worker-a",
    ],
    "32-volume-zone-selector-terms-ored": ["add 1 node like od-a1 (4 cpu, 8Gi) in zone za"],
    "34-rwo-not-enforced-by-scheduler": ["is ReadWriteOnce", "in use by default/first", "Multi-Attach"],
    "36-csi-attach-limit-reached": [
        "Add 1 node like n1",
        "Blocked by: The volumes of default/p0",
    ],
    "38-csi-storage-capacity": ["20Gi", "Next step: Add storage capacity"],
    "40-sidecar-request-sum": ["can be scheduled on n2"],
    "42-runtimeclass-overhead-and-selector": [
        "RuntimeClass",
        "overhead",
        "lower the memory request to 1536Mi",
    ],
    "44-quantity-suffixes": ["cpu"],
    "46-cpu-fragmentation": ["at most 1 cpu on one node", "default/t1 requests 7 cpu"],
    "48-reasons-hidden-by-aggregation": ["Uncordon n2", "add 1 node like n5"],
    "50-bin-packing-second-profile": ["packed can be scheduled on n1", "spread can be scheduled on n2"],
    "52-besteffort-pods-count-in-score": ["can be scheduled on n2"],
    "54-percentage-of-nodes-small-cluster": [
        "can be scheduled on n6",
        "percentageOfNodesToScore: 5 has no effect",
    ],
    "56-scheduling-gates": ["remove scheduling gate queue.example.com/admission"],
    "03-terminating-holds-room": ["Wait for default/front-old-x to terminate on n1"],
    "09-uninitialized-taint": ["Check that the cloud controller manager is running"],
    "13-namespace-node-selector": [
        "has the annotation openshift.io/node-selector",
        "no node has these labels",
    ],
    "17-released-or-wrong-local-pv": ["and label role=slave", "pv1 is Released", "pv3 is too small"],
    "19-dra-shared-counters": [
        'Blocked by: pod default/user uses device "half-a" on n1 (ResourceClaim default/held)',
        "10Gi device memory, 6Gi of 10Gi free (partly allocated)",
        "in use by pod default/user",
        "p-share can be scheduled on n1",
    ],
}
"""Maps each fixture folder to phrases that its `explain` output must contain."""

_OTHERS = {
    "01-maxskew2-rollout-one-zone": (
        ("simulate", "pod.yaml", "--rollout", "rolling"),
        [
            "All 3 pods scheduled",
            "also counts old pods",
            "This one ends with 2, 1 (skew 1, maxSkew 2)",
        ],
    ),
    "11-victim-of-other-scheduler": (
        ("preempt", "pod.yaml"),
        ["is handled by another scheduler (most-allocated)"],
    ),
    "05-drain-unready-budget": (
        ("drain", "n1"),
        ["or change PDB default/web to maxUnavailable: 1", "Set unhealthyPodEvictionPolicy: AlwaysAllow"],
    ),
    "07-descheduler-zone-vs-host-loop": (
        ("explain", "pod/api-r1-4"),
        ["runs on zb-0, and would move to za-", "next best node, za-0: PodTopologySpread +200"],
    ),
    "15-rollout-rwo-multiattach": (
        ("simulate", "pod.yaml", "--rollout", "rolling"),
        [
            "which the old pod uses on n1",
            "default/backend-r1-a uses the volume",
            "Next step (tested): at the cost of an outage, set the strategy to Recreate",
        ],
    ),
    "21-quota-blocks-surge": (
        ("simulate", "pod.yaml", "--rollout", "rolling"),
        ["ResourceQuota prod/resource-quota (limits.cpu: 21500m of 24 used, 3 requested)"],
    ),
    "23-rolling-update-leaves-skew": (
        ("simulate", "release.yaml", "--rollout", "rolling"),
        [
            "with 5 updated pods",
            "also counts old pods, so a rollout can end uneven",
            "This one ends with 2, 2, 1 (skew 1, maxSkew 1). No change is needed now",
            "set matchLabelKeys: [pod-template-hash]",
        ],
    ),
    "25-pods-that-name-their-node": (
        ("simulate", "release.yaml"),
        [
            "OutOfmemory",
            "first check that the pods need no data or hardware",
            "Remove spec.nodeName",
        ],
    ),
    "27-drain-empty-domain-still-counts": (
        ("drain", "n4"),
        [
            "The drain finishes, but default/dns-4 must wait until the node is deleted",
            "nodeTaintsPolicy: Honor for the spread",
        ],
    ),
}
"""Maps each fixture folder to a command and phrases that its output must contain."""


def _arguments(folder, question):
    where = f"{_FOLDER}/{folder}"
    return [
        *(f"{where}/{item}" if item.endswith(".yaml") else item for item in question),
        *("-c", f"{where}/cluster.yaml"),
        *(["--scheduler-config", f"{where}/config.yaml"] if Path(where, "config.yaml").exists() else []),
    ]


@pytest.mark.parametrize(
    ("folder", "question", "facts"),
    [
        *(pytest.param(name, ("explain", "pod.yaml"), facts, id=name) for name, facts in _EXPLAINED.items()),
        *(pytest.param(name, question, facts, id=name) for name, (question, facts) in _OTHERS.items()),
    ],
)
def test_output_states_key_facts_and_matches_golden_file(run, in_the_root, golden, folder, question, facts):
    result = run(*_arguments(folder, question))
    assert result.err == ""
    output = " ".join(result.out.split())
    if "-o wide" in output or "evaluated alone" in output or "--rollout" in question:  # detail, or harmless notes
        output += " ".join(run(*_arguments(folder, question), "-o", "wide").out.split())
    assert [fact for fact in facts if fact.lower() not in output.lower()] == []  # a step may start a sentence
    if result.code == 0:  # each cause of a failure has its own screen in the gallery
        golden(_GALLERY / f"situation-{folder}.txt", result.out)


def test_every_case_fixture_is_covered(in_the_root):
    assert {path.name for path in Path(_FOLDER).iterdir()} == {*_EXPLAINED, *_OTHERS}
