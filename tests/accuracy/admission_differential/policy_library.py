"""Read the policies and test objects in a checkout of kubescape/cel-admission-library."""

import contextlib
import json

import yaml

from tests.accuracy.admission_differential.policy_generator import API
from tests.support import manifests as m


def library_cases(root):
    """Return the cases, and the CRD of their parameters."""

    def read(*path):
        return yaml.safe_load(root.joinpath(*path).read_text())

    cases = []
    for path in sorted(root.glob("controls/*/tests.json")):
        policy = read(path.with_name("policy.yaml"))
        for index, test in enumerate(json.loads(path.read_text())):
            name = f"{path.parent.name.lower()}-{index}"
            manifest = read("test-resources", test["template"])
            for change in test.get("field_change_list", ()):
                _assign(manifest, *change.split("=", 1))
            manifest["metadata"]["namespace"] = name
            parameters = read("test-resources", test.get("param_template", "default-control-configuration.yaml"))
            parameters["metadata"] = {"name": name}
            # A cluster-scoped object has no namespace to select.
            manifest["metadata"].setdefault("labels", {})["case"] = name
            is_cluster_scoped = manifest["kind"].startswith("Cluster")
            selector = {"matchLabels": {"case" if is_cluster_scoped else "kubernetes.io/metadata.name": name}}
            match = {"objectSelector" if is_cluster_scoped else "namespaceSelector": selector}
            if not is_cluster_scoped:
                rule = {key: ["*"] for key in ("apiGroups", "apiVersions", "operations", "resources")}
                match["resourceRules"] = [rule | {"scope": "Namespaced"}]
            binding = {"policyName": name, "validationActions": ["Deny"], "matchResources": match}
            binding |= {"paramRef": {"name": name, "parameterNotFoundAction": "Deny"}}
            objects = [
                policy | {"metadata": {"name": name}},
                m.manifest(API, "ValidatingAdmissionPolicyBinding", name, spec=binding),
            ]
            case = {"seed": name, "cluster": [m.manifest("v1", "Namespace", name)], "previous": None}
            cases.append(case | {"manifest": manifest, "parameters": [parameters], "policy": objects})
    return cases, [read("configuration", "policy-configuration-definition.yaml")]


def _assign(parent, path, value):
    """Set a field such as `spec.containers.[0].image`, and create its parents."""
    with contextlib.suppress(ValueError):
        value = json.loads(value)
    keys = [int(key[1:-1]) if key.startswith("[") else key for key in path.split(".")]
    for key, child_key in zip(keys, [*keys[1:], None], strict=True):
        if isinstance(key, int):
            parent += [None] * (key + 1 - len(parent))
        if child_key is None:
            parent[key] = value
        elif (parent[key] if isinstance(key, int) else parent.get(key)) is None:
            parent[key] = [] if isinstance(child_key, int) else {}
        parent = parent[key]
