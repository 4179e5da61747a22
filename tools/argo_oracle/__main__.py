"""Compare `kschedctl render` and a gate with Argo CD's repo server package, on generated Applications."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from random import Random
from typing import Any

from tests.support.gitops import CHART, OVERSIZED, application, deployment, write_checkout
from tools.comparison import compare

Data = dict[str, Any]


def _cpu(random: Random) -> str:
    return OVERSIZED if random.random() < 0.25 else f"{random.randrange(50, 300)}m"


def _some(random: Random, options: Data) -> Data:
    return {name: value for name, value in options.items() if random.random() < 0.35}


def _helm(random: Random) -> tuple[Data, Data]:
    names = ["retail.yaml", "$ARGOCD_APP_PROJECT_NAME.yaml", "/env/a.yaml", "../env/*.yaml", "absent.yaml"]
    value = random.choice(["1", "a,b", "{a,b}", "$ARGOCD_APP_REVISION_SHORT_8", "$$a", "null"])
    options = {
        "valueFiles": random.sample(names, 2),
        "ignoreMissingValueFiles": True,
        "values": f"cpu: {_cpu(random)}",
        "valuesObject": random.choice([{"cpu": _cpu(random)}, {"settings": {"a": None}}]),
        "parameters": [{"name": "settings.a", "value": value, "forceString": random.random() < 0.5}],
        "fileParameters": [{"name": "file", "path": "retail.yaml"}],
    }
    files = CHART | {name: f"cpu: {_cpu(random)}" for name in ("chart/retail.yaml", "env/a.yaml", "env/b.yaml")}
    extras = {
        "chart/.argocd-source.yaml": [{"helm": {"parameters": [{"name": "cpu", "value": _cpu(random)}]}}],
        "chart/kustomization.yaml": "resources: [web.yaml]",
    }
    files |= _some(random, extras) | {"chart/web.yaml": [deployment()]}
    return {"path": "chart", "helm": _some(random, options)}, files


def _kustomize(random: Random) -> tuple[Data, Data]:
    patch = f"- {{op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: {_cpu(random)}}}"
    options = {
        "images": [random.choice(["app:2", "app=mirror:5000/app:3", "app=other", "app=other:*", "app=*:4"])],
        "replicas": [{"name": random.choice(["web", "web", "absent"]), "count": 2}],
        "namePrefix": "a-",
        "commonLabels": {"team": "$ARGOCD_APP_NAME"},
        "labelWithoutSelector": True,
        "commonAnnotations": {"note": "$ARGOCD_APP_NAME"},
        "commonAnnotationsEnvsubst": True,
        "forceCommonAnnotations": True,
        "forceCommonLabels": True,
        "patches": [{"target": {"kind": "Deployment"}, "patch": patch}],
    }
    own = {
        "images": [{"name": "app", "newName": "own", "newTag": "9"}],
        "commonAnnotations": {"note": "own"},
        "commonLabels": {"team": "own"},
    }
    files = {
        "apps/kustomization.yaml": [{"resources": ["web.yaml"]} | _some(random, own)],
        "apps/web.yaml": [deployment()],
    }
    return {"kustomize": _some(random, options)}, files


def _directory(random: Random) -> tuple[Data, Data]:
    patterns = ["*.yaml", "old/*", "{web.yaml,*.json}", "*.y?ml"]
    options = {"recurse": True, "include": random.choice(patterns), "exclude": random.choice(patterns)}
    files = {
        "apps/old/db.yml": [deployment("db", _cpu(random))],
        "apps/queue.json": json.dumps(deployment("queue", _cpu(random))),
        "apps/values.yaml": random.choice(["a: 1", "a: [", "- a"]),
        "apps/skipped.yaml": ["# +argocd:skip-file-rendering\n", deployment("skipped", OVERSIZED)],
    }
    return {"directory": _some(random, options)}, _some(random, files) | {"apps/web.yaml": [deployment()]}


def record(driver: Path, seed: int) -> Data:
    """Return a change that adds an Application, with what Argo CD would apply."""
    random = Random(seed)
    source, files = random.choice([_helm, _kustomize, _directory])(random)
    resource = application(source)
    with tempfile.TemporaryDirectory() as no_plugins:
        environment = os.environ | {"ARGOCD_PLUGINSOCKFILEPATH": no_plugins}
        command = [driver, write_checkout("argo", files)]
        process = subprocess.run(
            command, input=json.dumps(resource), env=environment, capture_output=True, text=True, check=True
        )
    outcome = json.loads(process.stdout)
    objects = [resource, *map(json.loads, outcome["manifests"] or ())]
    for obj in objects:
        obj["metadata"].setdefault("namespace", "shop")
    names = [f"{obj['kind']}/{obj['metadata']['name']}" for obj in objects]
    expected = {"failed": names[:1] if "error" in outcome else [], "objects": objects, "changed": names}
    head = files | {"root/all.yaml": [resource]}
    return {"seed": seed, "edits": list(source), "base": {}, "head": head, "expected": expected}


if __name__ == "__main__":
    sys.exit(compare(record, __doc__))
