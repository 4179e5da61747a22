"""The phrases and commands that the findings of several checks share."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Sequence, Sized
from typing import Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import as_sentence, join_with_remainder

MAX_CLAUSE: Final = 120
"""The length up to which a message fits into a headline."""
ASK_SERVER: Final = "Run this again on the live cluster with --server-dry-run, which asks the API server"
NEW_SNAPSHOT: Final = "kschedctl snapshot take -o new-snapshot.json.gz"
GRANT_ACCESS: Final = "Ask an administrator for the role that this command prints, and read the cluster again"
PRINT_ROLE: Final = "kschedctl snapshot rbac"
EXPORT_STEP: Final = "Export the missing objects, and add that file with another -c"
_BROAD_EXPORT: Final = {
    "resourcequotas": "resourcequotas",
    "limitranges": "limitranges",
    "poddisruptionbudgets": "pdb",
    "daemonsets": "ds",
    "serviceaccounts": "sa",
    "priorityclasses": "priorityclasses",
}
"""Kinds that are exported only together, each with a name that fits the line. The last two show that it was done."""

_SHORT_KINDS: Final = {"PersistentVolumeClaim": "PVC", "PodDisruptionBudget": "PDB", "HorizontalPodAutoscaler": "HPA"}
_MAX_NAMES: Final = 5
_MAX_NAMES_WIDTH: Final = 50


def title_of(key: WorkloadKey) -> str:
    """Name an object in a sentence: `Deployment shop/web`."""
    return f"{_SHORT_KINDS.get(key.kind, key.kind)} {key.full_name}"


def titles_of(keys: Iterable[WorkloadKey]) -> str:
    """Name objects in a sentence. A kind is not repeated: `Deployment shop/api and shop/web`."""
    distinct_keys = list(dict.fromkeys(keys))
    return listed(
        key.full_name if index and key.kind == distinct_keys[index - 1].kind else title_of(key)
        for index, key in enumerate(distinct_keys)
    )


def pods_of(workloads: Sequence[WorkloadKey], quantifier: str) -> str:
    """Name the pods of workloads, as `new pods of Deployment shop/web`. A pod without a controller stands alone."""
    are_pods = all(workload.kind == "Pod" for workload in workloads)
    return titles_of(workloads) if are_pods else f"{quantifier} of {titles_of(workloads)}"


def listed(names: Iterable[str]) -> str:
    """Join two names, or more if they are short, and count the rest: `a, b and c`, `a, b and 7 more`."""
    all_names = list(names)
    shown = all_names[:_MAX_NAMES]
    while len(shown) > 2 and len(", ".join(shown)) > _MAX_NAMES_WIDTH:
        shown.pop()
    if len(shown) == len(all_names) > 1:
        return f"{', '.join(shown[:-1])} and {shown[-1]}"
    return join_with_remainder(shown, len(all_names))


def agreeing(items: Sized, singular: str, plural: str) -> str:
    """Choose the form of a word that agrees with a number of items."""
    return singular if len(items) == 1 else plural


def split_words(text: str) -> Wording:
    """Break free text, such as a note that a snapshot has stored, after its first clause."""
    message, *rest = re.split(r"[;.] (?![^(]*\))", text, maxsplit=1)
    return Wording(message, tuple(map(as_sentence, rest)))


def kubectl_on(verb: str, key: WorkloadKey, *options: str) -> str:
    """Return a kubectl command for one object."""
    namespace = ["-n", key.namespace] if key.namespace else []
    return shlex.join(["kubectl", *verb.split(), key.kind.lower(), key.name, *namespace, *options])


def export_command(*resources: str) -> str:
    """Return the command for `EXPORT_STEP`."""
    if "persistentvolumeclaims" in resources:  # without these, every PVC would look broken
        resources = tuple(dict.fromkeys((*resources, "persistentvolumes", "storageclasses.storage.k8s.io")))
    if not _BROAD_EXPORT.keys().isdisjoint(resources):
        resources = (*resources, *(name for plural, name in _BROAD_EXPORT.items() if plural not in resources))
    return f"kubectl get {','.join(resources)} -A -o yaml > exported-{resources[0].partition('.')[0]}.yaml"


def option_reference(key: WorkloadKey) -> str:
    """Name an object in an option of kschedctl: `shop/deployment/web`."""
    return "/".join(filter(None, (key.namespace, key.kind.lower(), key.name)))
