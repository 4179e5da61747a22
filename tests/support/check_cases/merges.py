"""Cases for the checks of what an apply keeps, drops or leaves in place."""

from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from tests.support import manifests as m
from tests.support.applied_objects import deployed, edited, in_container, in_pod, marked, scaled
from tests.support.cases import patched, web
from tests.support.check_cases.common import NOTE, NOTHING, UNKNOWN, expect, simulate
from tests.support.check_clusters import running

CASES = {}

PAIR = web(2, containers=[{"name": "main", "image": "web:1", "resources": {"requests": {"cpu": "1500m"}}}])
UNCOUNTED = patched(PAIR, spec={"replicas": None})
MEMORY = in_container(resources={"requests": {"memory": "1Gi"}})
PINNED = in_pod(nodeSelector={m.HOSTNAME: "a1"})
"""Two pods fill that node, so that a rollout cannot add a third."""
SCHEDULABLE = {"schedulable": "all"}


def with_pods(live):
    is_pinned = "nodeSelector" in live["spec"]["template"]["spec"]
    return running(live, "a1", "a1" if is_pinned else "b1")


def new_image(manifest):
    [container] = manifest["spec"]["template"]["spec"]["containers"]
    return patched(manifest, **in_pod(containers=[container | {"image": "web:2"}]))


CASES["fields-kept"] = {
    "set by hand": (NOTE, simulate([PAIR], with_pods(edited(deployed(PAIR, "apply"), MEMORY)))),
    "untouched": (NOTHING, simulate([PAIR], with_pods(deployed(PAIR, "apply")))),
}

CASES["replicas-dropped"] = {
    "applied before": (NOTE, simulate([UNCOUNTED], with_pods(deployed(PAIR, "apply")))),
    "never applied": (NOTHING, simulate([UNCOUNTED], with_pods(scaled(deployed(UNCOUNTED, "apply"), 2)))),
}


def helm_upgrade(edit, tool="helm3"):
    return simulate([marked(new_image(PAIR), tool)], with_pods(edited(deployed(PAIR, tool), edit)))


CASES["field-may-stay"] = {
    "decides": (UNKNOWN, helm_upgrade(PINNED)),
    "fits either way": (NOTHING, helm_upgrade(MEMORY)),
    "server-side": (NOTHING, helm_upgrade(PINNED, "helm4")),
}


def renaming(cpu, tool="apply", live_metadata=None):
    """Return the gate for a rename whose two pods each need `cpu` beside the old ones."""
    old, new = (m.deployment(name, 2, m.pod_spec(cpu)) for name in ("web", "storefront"))
    live = patched(deployed(old, tool), metadata=live_metadata or {})
    case = expect(SCHEDULABLE, with_pods(live), [new], "--base base.json")
    case.files["base"] = [old]
    return case


ANNOTATION = {"f:metadata": {"f:annotations": {f"f:{LAST_APPLIED}": {}}}}
OTHER_PROGRAM = {"managedFields": [{"manager": "terraform-provider-kubectl", "fieldsV1": ANNOTATION}]}
CASES["not-pruned"] = {
    "needs the room": (UNKNOWN, renaming(3000)),
    "fits beside it": (NOTHING, renaming(500)),
    "Helm": (NOTHING, renaming(3000, "helm3")),
    "Argo CD": (NOTHING, renaming(3000, "argo")),
    "ApplySet": (NOTHING, renaming(3000, live_metadata={"labels": {"applyset.kubernetes.io/part-of": "applyset-1"}})),
    "no managed fields": (UNKNOWN, renaming(3000, live_metadata={"managedFields": None})),
    "another program that applies": (NOTHING, renaming(3000, live_metadata=OTHER_PROGRAM)),
    "unknown tool": (NOTHING, renaming(3000, "terraform")),
}
