"""Compare the evaluation of ValidatingAdmissionPolicies with a real API server."""

import argparse
import copy
import json
import os
import re
import tempfile
from collections import Counter
from pathlib import Path

import requests

from tests.accuracy.admission_differential.comparison import VERSION, read_cases, write_cases
from tests.accuracy.admission_differential.generator import CLUSTER_OBJECTS
from tests.accuracy.admission_differential.policy_generator import API, generate_objects, generate_policy
from tests.accuracy.admission_differential.policy_library import library_cases
from tests.accuracy.admission_differential.server import ApiServer, _merge_patch
from tests.support import cli
from tests.support import manifests as m

RECORDING = Path(__file__).with_name("recorded_policies.jsonl.gz")
_CONTROLLERS = {"DaemonSet": "daemon-set"}
_DENIAL = re.compile(r"ValidatingAdmissionPolicy '.*denied request: .*", re.DOTALL)


class PolicyServer(ApiServer):
    """Each case has its own namespace, which its binding selects."""

    def prepare(self, case):
        namespace = case["cluster"][0]["metadata"]["name"]
        for obj in (*case["cluster"], m.manifest("v1", "ServiceAccount", "default", namespace), *case["parameters"]):
            self.request("POST", self.collection(obj), obj)
        if previous := case["previous"]:
            case["cluster"].append(self.request("POST", self.collection(previous), previous).json())

    def collection(self, obj):
        prefix = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
        if prefix not in (known := self.__dict__.setdefault("_resources", {})):
            known[prefix] = self.request("GET", prefix).json()["resources"]
        resource = next(
            choice for choice in known[prefix] if choice["kind"] == obj["kind"] and "/" not in choice["name"]
        )
        namespace = f"/namespaces/{obj['metadata']['namespace']}" if resource["namespaced"] else ""
        return f"{prefix}{namespace}/{resource['name']}"

    def dry_run(self, case):
        """Return the objects that the server builds for a manifest and what it leads to, and the first error."""
        obj = case["manifest"]
        previous = case["previous"]
        stored = []
        headers = self._http.headers
        try:
            while obj:
                method = "POST"
                path = self.collection(obj)
                if previous and not stored:
                    method = "PATCH"
                    path = f"{path}/{obj['metadata']['name']}"
                    obj = _merge_patch(previous, obj)
                response = self.request(method, f"{path}?dryRun=All", obj, allow=(400, 403, 409, 422))
                if not response.ok:
                    return stored, response.json()["message"]
                stored.append(response.json())
                obj = _child(stored[-1])
                kind = stored[-1]["kind"]
                name = _CONTROLLERS.get(kind, kind.lower().removesuffix("controller"))
                headers["Impersonate-User"] = f"system:serviceaccount:kube-system:{name}-controller"
            return stored, ""
        finally:
            headers.pop("Impersonate-User", None)

    def install(self, cases):
        """Create the policies, and drop the cases whose policy does not compile."""
        for case in cases:
            try:
                case["cluster"] += [self.request("POST", self.collection(obj), obj).json() for obj in case["policy"]]
            except requests.HTTPError:
                continue
            for obj in case["cluster"]:
                obj["metadata"].pop("managedFields", None)
            yield case

    def wait_for_policies(self):
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}
        constraints = {"resourceRules": [rule | {"resourceNames": ["probe"]}]}
        for kind, spec in {
            "ValidatingAdmissionPolicy": {"matchConstraints": constraints, "validations": [{"expression": "false"}]},
            "ValidatingAdmissionPolicyBinding": {"policyName": "probe", "validationActions": ["Deny"]},
        }.items():
            self.request("POST", self.collection(obj := m.manifest(API, kind, "probe", spec=spec)), obj)
        probe = {"manifest": m.manifest("v1", "ConfigMap", "probe", "default"), "previous": None}
        self.wait("the policies", lambda: self.dry_run(probe)[1])


def _child(owner):
    """Return what a controller creates for an object."""
    kind = owner["kind"]
    spec = copy.deepcopy(owner.get("spec", {}))
    template = spec.get("jobTemplate") or spec.get("template")
    if not template:
        return None
    metadata = template.setdefault("metadata", {})
    name = f"{owner['metadata']['name']}-1"
    api_version = "v1"
    child_kind = "Pod"
    child_spec = template["spec"]
    if kind == "Deployment":
        for labels in (metadata.setdefault("labels", {}), spec["selector"].setdefault("matchLabels", {})):
            labels["pod-template-hash"] = "1"
        child_spec = {key: spec[key] for key in ("replicas", "selector", "template")}
        api_version = "apps/v1"
        child_kind = "ReplicaSet"
    elif kind == "CronJob":
        api_version = "batch/v1"
        child_kind = "Job"
    elif kind == "StatefulSet":
        child_spec |= {"hostname": "web-0", "subdomain": spec.get("serviceName")}
    metadata = metadata | {"name": name, "namespace": owner["metadata"]["namespace"]}
    return {"apiVersion": api_version, "kind": child_kind, "metadata": metadata, "spec": child_spec}


def ask_server(cases, definitions, directory):
    flags = {"kube-apiserver": ("--default-unreachable-toleration-seconds=300",)}
    with PolicyServer(Path(os.environ["E2E_BINARIES"]).resolve(), directory, flags) as server:
        for obj in (*CLUSTER_OBJECTS, *definitions):
            server.request("POST", server.collection(obj), obj)
        for group in (definition["spec"]["group"] for definition in definitions):
            server.wait(group, lambda group=group: server.request("GET", f"/apis/{group}/v1", allow=(404,)).ok)
        for case in cases:
            server.prepare(case)
        valid = []
        for case in cases:
            stored, error = server.dry_run(case)
            if not error:
                # This test's stand-in for the DaemonSet controller adds no tolerations or affinity.
                targets = stored[:1] if case["manifest"]["kind"] == "DaemonSet" else stored
                valid.append(case | {"policy": case.get("policy") or generate_policy(case, targets)})
        valid = list(server.install(valid))
        server.wait_for_policies()
        return [case | {"policy": None, "answer": server.dry_run(case)[1]} for case in valid]


def our_answer(case, directory):
    """Return `denied`, `unknown` or `allowed`, and the messages."""
    files = {
        "cluster.json": [m.node("a1", cpu=64_000), *CLUSTER_OBJECTS, *case["cluster"]],
        "release.json": [case["manifest"], *case["parameters"]],
    }
    for name, objects in files.items():
        (directory / name).write_text(json.dumps(m.as_list(objects)))
    paths = ("-f", str(directory / "release.json"), "-c", str(directory / "cluster.json"))
    report = cli.run("simulate", *paths, "-o", "json", "--kubernetes-version", VERSION).report
    findings = [finding for finding in report["findings"] if finding["code"] == "admission-policy"]
    result = (
        "denied"
        if any(finding["weight"] == "blocker" for finding in findings)
        else "unknown"
        if findings
        else "allowed"
    )
    return result, "\n".join(finding["message"] for finding in findings)


def has_same_words(case, message):
    denial = _DENIAL.search(case["answer"])
    return bool(denial) and denial[0].split() == (_DENIAL.search(message) or [""])[0].split()[: len(denial[0].split())]


def main():
    parser = argparse.ArgumentParser(
        prog="python -m tests.accuracy.admission_differential.policies", description=__doc__
    )
    parser.add_argument("--start", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=1050)
    parser.add_argument("--library", type=Path, metavar="DIR", help="a checkout of kubescape/cel-admission-library")
    parser.add_argument("--record", type=Path, metavar="FILE", help="save the cases with the server's answers")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="use saved answers instead of E2E_BINARIES")
    options = parser.parse_args()
    counts = Counter()
    with tempfile.TemporaryDirectory() as name:
        if options.replay:
            cases = read_cases(options.replay)
        elif options.library:
            cases = ask_server(*library_cases(options.library), Path(name))
        else:
            seeds = range(options.start, options.start + options.count)
            cases = ask_server([generate_objects(seed) for seed in seeds], [], Path(name))
        if options.record:
            write_cases(options.record, cases)
        for case in cases:
            real = "denied" if case["answer"] else "allowed"
            ours, message = our_answer(case, Path(name))
            ours += " in other words" * (real == ours == "denied" and not has_same_words(case, message))
            counts[real, ours] += 1
            if real != ours:
                print(
                    f"{case['seed']}: {real}, {ours}\n  server: {case['answer'][:400]!r}\n  ours:   {message[:400]!r}"
                )
    print(*(f"{count:5} {real}, we say {ours}" for (real, ours), count in sorted(counts.items())), sep="\n")
    unknown = counts["denied", "unknown"] + counts["allowed", "unknown"]
    agreement = 1 - (counts["denied", "allowed"] + counts["allowed", "denied"]) / (len(cases) - unknown)
    print(f"{len(cases)} cases; unknown: {unknown / len(cases):.2%}; agreement of the others: {agreement:.2%}")
    return int(agreement < 0.99 or counts["allowed", "denied"] > 0)


if __name__ == "__main__":
    raise SystemExit(main())
