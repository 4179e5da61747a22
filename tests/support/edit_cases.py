"""Cases for `gate --edit`, whose directory must be a Git checkout."""

import json
from contextlib import nullcontext
from pathlib import Path

import yaml

from tests.support.cases import Case, web
from tests.support.gitops import git
from tests.support.kinds import require

CPU_REQUEST = "/spec/template/spec/containers/0/resources/requests/cpu"


def sizes(reference, **members):
    """Return a file of changes that lowers a request."""
    operation = {"op": "add", "path": CPU_REQUEST, "value": "300m", **members}
    changes = [{"json-patch": {"object": reference, "patch": [operation]}}]
    return {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes", "changes": changes}


class EditCase(Case):
    """A gate that lowers the request of shop/web. Its files are new in a checkout with one empty commit."""

    def __init__(self, command, cluster, release=(), **files):
        command += " --base-ref HEAD --edit sizes.json"
        super().__init__(command, cluster, release, sizes=sizes("shop/Deployment/web"), **files)

    def environment(self):
        require("git", *(["helm"] if "chart/Chart.yaml" in self.files else []))
        git("init", "--quiet", "--template=", directory=".")
        git("commit", "--allow-empty", "--message=base", directory=".")
        return nullcontext()


class YamlEditCase(EditCase):
    """The same for a manifest in which each field has its own line."""

    def __init__(self, cluster, manifest):
        super().__init__("gate -f web.yaml", cluster)
        self._manifest = manifest

    def environment(self):
        Path("web.yaml").write_text(yaml.safe_dump(self._manifest))
        return super().environment()


OUTDATED_SIZES = sizes("shop/Deployment/web", container="main", before="400m")
WEB_WITH_PROXY = web()
WEB_WITH_PROXY["spec"]["template"]["spec"]["containers"].append({"name": "proxy", "image": "proxy:1"})
CHART_WITH_SETTINGS = {
    "chart/Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
    "chart/values.yaml": "cpu: 500m\n",
    "chart/templates/app.yaml": json.dumps(web()).replace("500m", "{{ .Values.cpu }}"),
    "chart/templates/settings.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n"
    "data:\n  flags: --cpu={{ .Values.cpu }}\n",
}
