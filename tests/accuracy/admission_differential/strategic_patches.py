"""Compare strategic merge patches with `kubectl patch --local`."""

import argparse
import json
import os
import random
import subprocess
from pathlib import Path

from kschedctl.objects.patches.strategic_merge import StrategicMergeError, strategic_merge
from tests.accuracy.admission_differential.comparison import write_cases

RECORDING = Path(__file__).with_name("recorded_patches.jsonl.gz")
_MAP = {"a": str, "b": str, "c": str}
_CONTAINER = {
    "name": str,
    "args": [str],
    "env": [{"name": str, "value": str}],
    "envFrom": [{"prefix": str}],
    "ports": [{"containerPort": int, "name": str}],
    "volumeMounts": [{"mountPath": str, "name": str}],
    "volumeDevices": [{"devicePath": str, "name": str}],
    "resources": {"requests": _MAP, "claims": [{"name": str}]},
}
_POD = {
    **{name: [_CONTAINER] for name in ("containers", "initContainers")},
    **{name: [{"name": str}] for name in ("imagePullSecrets", "schedulingGates", "resourceClaims")},
    "volumes": [{"name": str, "emptyDir": {"medium": str}, "hostPath": {"path": str}}],
    "tolerations": [{"key": str, "value": str}],
    "hostAliases": [{"ip": str, "hostnames": [str]}],
    "topologySpreadConstraints": [{"topologyKey": str, "maxSkew": int}],
    "nodeSelector": _MAP,
}
_METADATA = {"labels": _MAP, "finalizers": [str], "ownerReferences": [{"uid": str, "name": str}]}
_SELECTOR = {"selector": {"matchLabels": _MAP}}
_SPECS = {
    "v1/Pod": _POD,
    "apps/v1/Deployment": {"template": {"spec": _POD}, "strategy": {"type": str}, **_SELECTOR},
    "apps/v1/StatefulSet": {"template": {"spec": _POD}, "volumeClaimTemplates": [{"kind": str}]},
    "batch/v1/CronJob": {"jobTemplate": {"spec": {"template": {"spec": _POD}}}},
    "v1/Node": {"taints": [{"key": str, "effect": str}], "podCIDRs": [str]},
    "v1/Service": {"ports": [{"port": int, "name": str}]},
    "policy/v1/PodDisruptionBudget": {"minAvailable": int, **_SELECTOR},
    "storage.k8s.io/v1/CSINode": {"drivers": [{"name": str, "topologyKeys": [str]}]},
}
"""The first field of a list entry identifies it."""
_VALUES = {str: "wxyz", int: (1, 2, 3, 4)}
_ATOMIC = ("args", "envFrom", "claims", "tolerations", "hostnames", "volumeClaimTemplates", "taints", "topologyKeys")


def generate(seed: int) -> dict:
    rng = random.Random(seed)
    name, spec = rng.choice(list(_SPECS.items()))
    api_version, _, kind = name.rpartition("/")
    shape = {"metadata": _METADATA, "spec": spec}
    document = {field: _value(rng, part) for field, part in shape.items()}
    patch = {field: _patch(rng, part, document[field]) for field, part in shape.items()}
    return {"seed": seed, "document": document | {"apiVersion": api_version, "kind": kind}, "patch": patch}


def _value(rng, shape):
    if isinstance(shape, dict):
        return {name: _value(rng, part) for name, part in shape.items() if rng.random() < 0.8}
    if not isinstance(shape, list):
        return rng.choice(_VALUES[shape])
    if shape == [str]:
        return rng.sample(_VALUES[str], rng.randint(1, 3))
    key, key_type = next(iter(shape[0].items()))
    return [_value(rng, shape[0]) | {key: name} for name in rng.sample(_VALUES[key_type], rng.randint(1, 3))]


def _patch(rng, shape, old):
    patch = {}
    for name, part in shape.items():
        if (chance := rng.random()) > 3 / len(shape):
            continue
        if chance < 0.04:
            patch[name] = None
        elif isinstance(part, dict) and chance < 0.12 and name != "selector":
            patch[name] = _value(rng, part) | {"$patch": rng.choice(("replace", "delete"))}
        elif isinstance(part, dict) and name in old and name != "selector":
            patch[name] = _patch(rng, part, old[name])
        elif isinstance(part, list) and name in old and name not in _ATOMIC:
            patch |= _list_patch(rng, name, part, old[name])
        else:
            patch[name] = _value(rng, part)
    if rng.random() < 0.05:
        patch["$retainKeys"] = [next(iter(shape)), *(name for name in patch if rng.random() < 0.9)]
    return patch


def _list_patch(rng, name, shape, old):
    entries = _value(rng, shape)
    if shape == [str]:
        return {rng.choice((name, f"$deleteFromPrimitiveList/{name}", f"$setElementOrder/{name}")): entries}
    if (chance := rng.random()) < 0.1:
        return {name: [*entries, {"$patch": "replace"}]}
    key = next(iter(shape[0]))
    old_entries = {entry[key]: entry for entry in old}
    order = [{key: entry[key]} for entry in entries]
    for index, identity in enumerate(order):
        if identity[key] in old_entries:
            entries[index] = _patch(rng, shape[0], old_entries[identity[key]]) | identity
    if chance < 0.25:
        return {name: entries[1:] or entries, f"$setElementOrder/{name}": order}
    if chance < 0.45:
        entries[0] = order[0] | {"$patch": "delete"}
    elif chance < 0.47:
        del entries[0][key]
    return {name: entries}


def our_result(case: dict) -> dict | None:
    """Return the patched document, or None for an error."""
    try:
        return strategic_merge(case["document"], case["patch"])
    except StrategicMergeError:
        return None


def _kubectl_result(case):
    command = [Path(os.environ["E2E_BINARIES"]) / "kubectl", "--kubeconfig", os.devnull, "patch", "--local", "-f", "-"]
    command += ["-o", "json", "-p", json.dumps(case["patch"])]
    done = subprocess.run(command, input=json.dumps(case["document"]), capture_output=True, text=True, check=False)
    return None if done.returncode else json.loads(done.stdout)


def main() -> int:
    parser = argparse.ArgumentParser(prog=f"python -m {__spec__.name}", description=__doc__)
    parser.add_argument("--start", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=500)
    parser.add_argument("--record", type=Path, metavar="FILE", help="save the cases with kubectl's results")
    options = parser.parse_args()
    seeds = range(options.start, options.start + options.count)
    cases = [case | {"result": _kubectl_result(case)} for case in map(generate, seeds)]
    if options.record:
        write_cases(options.record, cases)
    wrong = [case["seed"] for case in cases if our_result(case) != case["result"]]
    errors = sum(case["result"] is None for case in cases)
    print(f"{len(cases) - len(wrong)} of {len(cases)} are equal; kubectl refused {errors}; seeds that differ: {wrong}")
    return int(bool(wrong))


if __name__ == "__main__":
    raise SystemExit(main())
