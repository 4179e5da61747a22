"""Compare a recorded apply with its merge, and with the gate's findings about it."""

import json
from collections import Counter

import kschedctl
from kschedctl.control_plane.admission.stored_form import stored_form
from kschedctl.objects.digests.template_digest import normalized
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.sources.applied.applied_fields import mergeable_fields
from kschedctl.sources.parsing.typed_decoding import decode
from tests.accuracy.applies.generate import TOOLS

RESULTS = ("right", "uncertain", "wrong", "no tool")
_HPA_DEFAULTS = {"minReplicas": 1, "metrics": [{"resource": {"name": "cpu", "target": {"averageUtilization": 80}}}]}


def classify(record, directory):
    """Return one of the `RESULTS` for the prediction, and what differs."""
    paths = {name: directory / f"{name}.json" for name in ("snapshot", "first", "second")}
    for name, path in paths.items():
        path.write_text(json.dumps(record[name]))
    allowed = ["apply-conflict"] if record["tool"] == "server-side-force" else []
    options = kschedctl.SchedulingOptions(fixes=False)
    cluster = kschedctl.Cluster.load(str(paths["snapshot"]), options=options).with_allowed_caveats(*allowed)
    [live] = [obj for obj in cluster.objects if obj.kind == record["first"]["kind"]]
    if live.metadata.kschedctl_ownership is None:
        return "no tool", "the tool owns no field, so the input does not show it"
    manifests = [str(paths["second"])]
    base = [str(paths["first"])] if record["hasBase"] else []

    report = kschedctl.gate([], lambda *_: cluster, manifests=manifests, base=base)
    findings = [each for each in report.findings if each.code.startswith("apply-") and not each.accepted]
    if findings and not any(finding.blocks for finding in findings):
        return "uncertain", findings[0].message
    if findings or not record["applied"]:
        is_right = bool(findings) != record["applied"]
        return ("right", "") if is_right else ("wrong", findings[0].message if findings else record["message"])

    release = read_manifests(cluster, manifests, base=read_manifests(cluster, base, is_base=True) if base else None)
    [obj] = release.objects
    predicted = release.documents_by_id()[id(obj)]
    if getattr(obj.spec, "replicas", 0) is None:
        predicted = predicted | {"spec": predicted["spec"] | {"replicas": live.spec.replicas}}
    expected, real = (_spec_of(type(obj), document) for document in (predicted, record["stored"]))
    if expected == real:
        return "right", ""
    is_doubtful = any(merge.doubtful for merge in release.merges.values())
    return "uncertain" if is_doubtful else "wrong", f"predicted {expected}, stored {real}"


def _spec_of(kind, document):
    """Return the fields that the simulation reads, with their defaults. The order of a merged list is left open."""
    spec = mergeable_fields(kind, to_document(decode(stored_form(document), kind))).get("spec", {})
    pod_spec = spec.get("template", {}).get("spec", {})
    for name in pod_spec.keys() & {"containers", "topologySpreadConstraints"}:
        pod_spec[name] = sorted(pod_spec[name], key=lambda entry: entry.get("name") or entry["topologyKey"])
    return normalized(_HPA_DEFAULTS | spec if "scaleTargetRef" in spec else spec)


def summary(outcomes):
    """Return a table of the results by tool, given each record with its result."""
    counts = Counter((row, result) for record, result in outcomes for row in (record["tool"], "all"))
    lines = [f"{row:20}" + "".join(f"{counts[row, result]:11}" for result in RESULTS) for row in (*TOOLS, "all")]
    return "\n".join([f"{'':20}" + "".join(f"{result:>11}" for result in RESULTS), *lines])
