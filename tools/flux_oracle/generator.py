"""Generate a Flux repository and a change to it. The change may be harmless, oversized or refused by Flux."""

from __future__ import annotations

import base64
import copy
from random import Random
from typing import Any

from tests.support.gitops import CHART, OVERSIZED, URL, config_map, deployment, helm_release, kustomization, resource

EXPRESSIONS = [
    *("${zone}", "${zone^}", "${zone^^}", "${TEAM,}", "${TEAM,,}", "${#zone}", "${zone:2}", "${zone:1:3}"),
    *("${zone:2:-1}", "${zone:99}", "${host/./-}", "${host//./-}", "${host//./}", "${host/#www/api}"),
    *("${host/%com/org}", "${host#*.}", "${host##*.}", "${host%.*}", "${host%%.*}", "${host/./\\/}", "${zone:+set}"),
    *("${unset:=a}", "${unset:-${zone}b}", "${unset=c}", "${empty:=d}", "$${unset}", "$$zone", "$zone", "$$${zone}"),
]
BAD_EXPRESSIONS = ["${zoen}", "${unset^^}", "${unset-a}", "${zone", "${}", "${a.b}", "${zone:=${unset}}", "${ zone }"]
IGNORES = [
    "old/",
    "big.yaml",
    "/apps/old",
    "**/old/*.yaml",
    "apps/*/big.*",
    "/*\n!/apps\n!/root\n!/chart\n!/extra\nold",
]
NOT_IGNORES = ["# old/", "/old", "*.md", "big.yaml/", "old/\n!big.yaml", "apps/big.yaml"]
SET_VALUES = ["7", "007", "true", "null", "'12'", "{a,2}", "a\\,b", "1.5", "", "a=b", "a,b"]


class Repository:
    """Files as data, with edits that each use one feature. Only an edit of the change may be harmful."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.is_change = False
        self.variables = config_map("vars", "flux-system", zone="europe", TEAM="SHOP", host="www.a.com", empty="")
        self.values = config_map("values", "shop", **{"values.yaml": "cpu: 200m\nsettings: {a: 1, b: {c: 2}}"})
        self.source = resource("source.toolkit.fluxcd.io/v1", "GitRepository", "deploy", url=URL, interval="1m")
        self.settings = config_map("settings", "shop")
        apps = kustomization(postBuild={"substituteFrom": [{"kind": "ConfigMap", "name": "vars"}]})
        release = helm_release(valuesFrom=[{"kind": "ConfigMap", "name": "values"}], values={})
        self.apps = apps["spec"]
        self.apps["sourceRef"]["name"] = "deploy"
        self.release = release["spec"]
        self.has_release = random.random() < 0.5
        self.files: dict[str, Any] = {
            "root/all.yaml": [apps, self.variables, self.source],
            "apps/web.yaml": [deployment(cpu="${cpu:=100m}"), self.settings],
        }
        if self.has_release:
            self.files |= CHART | {"root/release.yaml": [release, self.values]}

    def edit(self) -> str:
        """Apply a random edit, and return its name."""
        prefix = "_helm_" if self.has_release and self.random.random() < 0.85 else "_build_"
        name = self.random.choice([name for name in dir(self) if name.startswith(prefix)])
        getattr(self, name)()
        return name[1:]

    def _breaks(self, probability: float = 0.4) -> bool:
        return self.is_change and self.random.random() < probability

    def _cpu(self) -> str:
        return OVERSIZED if self._breaks() else f"{self.random.randrange(50, 300)}m"

    def _flag(self) -> bool:
        return self.random.random() < 0.5

    def _patch(self, kind: str) -> dict[str, Any]:
        path = f"/spec/template/spec/containers/{5 if self._breaks(0.2) else 0}/resources/requests/cpu"
        return {"target": {"kind": kind}, "patch": f"- {{op: replace, path: {path}, value: {self._cpu()}}}"}

    def _build_expressions(self) -> None:
        expressions = self.random.sample(EXPRESSIONS, 6) + self.random.sample(BAD_EXPRESSIONS, self._breaks())
        self.settings["data"] = {f"key{index}": f"v-{text}" for index, text in enumerate(expressions)}
        if self.random.random() < 0.2:
            field = self.random.choice(["labels", "annotations"])
            self.settings["metadata"][field] = {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}

    def _build_variable(self) -> None:
        inline_values = self.apps["postBuild"].setdefault("substitute", {})
        name = "max-cpu" if self._breaks(0.2) else "cpu"
        self.random.choice([self.variables["data"], inline_values])[name] = self._cpu() + "\n" * self._flag()

    def _build_secret(self) -> None:
        secret = config_map("sizes", "flux-system", cpu=base64.b64encode(self._cpu().encode()).decode())
        self.files["root/secret.yaml"] = [secret | {"kind": "Secret"}] if self._flag() else []
        reference = {"kind": "Secret", "name": "sizes", "optional": True}
        self.apps["postBuild"].setdefault("substituteFrom", []).insert(self._flag(), reference)

    def _build_rename(self) -> None:
        if self._breaks(0.7):
            names = [self.variables["metadata"], self.source["metadata"], self.apps["sourceRef"]]
            self.random.choice(names)["name"] += "2"

    def _build_always(self) -> None:
        if self.is_change:
            self.apps["postBuild"] = {"substituteStrategy": "Always"}

    def _build_ignore(self) -> None:
        self.files["apps/old/big.yaml"] = [deployment("big", OVERSIZED)]
        patterns = self.random.choice(NOT_IGNORES if self._breaks(0.6) else IGNORES)
        if self._flag():
            self.files[".sourceignore"] = patterns
        else:
            self.source["spec"]["ignore"] = patterns

    def _build_stray_file(self) -> None:
        names = ["values.yaml", ".hidden/a.yml", ".sops.yaml", ".github/a.yaml"] if self.is_change else ["a.json"]
        content = self.random.choice(["a: 1", "# nothing", "a: [", [deployment("stray", self._cpu())]])
        self.files[f"apps/{self.random.choice(names)}"] = content

    def _build_subdirectory(self) -> None:
        self.files["apps/db/db.yaml"] = [deployment("web" if self._breaks(0.2) else "db", self._cpu())]
        self.files["apps/db/unlisted.yaml"] = [deployment("unlisted", OVERSIZED)]
        self.files["apps/db/kustomization.yml"] = [{"resources": ["gone.yaml" if self._breaks(0.2) else "db.yaml"]}]

    def _build_images(self) -> None:
        options = [{"newName": "mirror/app"}, {"newTag": "v2"}, {"digest": "sha256:" + "a" * 64}]
        own, override = ({"name": "app"} | option for option in self.random.sample(options, 2))
        self.files["apps/kustomization.yaml"] = [{"resources": ["web.yaml"], "images": [own]}]
        self.apps["images"] = [override]

    def _build_patches(self) -> None:
        self.apps.setdefault("patches", []).append(self._patch("Deployment"))

    def _build_components(self) -> None:
        component = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component"}
        self.files["extra/kustomization.yaml"] = [component | {"patches": [self._patch("Deployment")]}]
        self.apps |= {"components": ["../extra", "../absent"], "ignoreMissingComponents": not self._breaks()}

    def _build_metadata(self) -> None:
        options = {"namePrefix": "a-", "nameSuffix": "-b", "targetNamespace": "default"}
        self.apps.update([self.random.choice(list(options.items()))])
        self.apps["commonMetadata"] = {"labels": {"app": "common"}, "annotations": {"team": "shop"}}

    def _build_path(self) -> None:
        self.apps["path"] = "./app" if self._breaks() else self.random.choice(["apps", "./apps/", "/apps"])

    def _helm_inline_values(self) -> None:
        options = [{"cpu": self._cpu()}, {"hookCpu": self._cpu()}, {"settings": {"a": None}}, {"own": {"a": "inline"}}]
        for option in self.random.sample(options, 2):
            self.release["values"] |= option

    def _helm_referenced_values(self) -> None:
        text = self.random.choice(["cpu: [", "- a", "text"]) if self._breaks(0.3) else f"cpu: {self._cpu()}"
        self.values["data"]["values.yaml"] = text

    def _helm_lost_values(self) -> None:
        self.release["valuesFrom"][0]["optional"] = self._flag()
        if self._breaks(0.5):
            self.values["metadata"]["name"] = "renamed"
        elif self.is_change:
            self.values["data"]["values.yml"] = self.values["data"].pop("values.yaml", "")

    def _helm_target_path(self) -> None:
        path = self.random.choice(["cpu", "settings.a", "own.a", "list[1].a", "dotted\\.name"])
        key = f"key{len(self.release['valuesFrom'])}"
        is_optional = self._flag()
        if not is_optional or self._flag():
            texts = SET_VALUES if self.is_change else SET_VALUES[:-1]
            self.values["data"][key] = self._cpu() if path == "cpu" else self.random.choice(texts)
        reference = {"kind": "ConfigMap", "name": "values", "valuesKey": key, "targetPath": path}
        reference |= {"optional": is_optional, "literal": self.random.random() < 0.3}
        self.release["valuesFrom"].insert(self._flag(), reference)

    def _helm_values_files(self) -> None:
        self.files["chart/prod.yaml"] = f"cpu: 150m\nhookCpu: {self._cpu()}"
        names = ["chart/values.yaml"] * self._flag() + ["chart/prod.yaml"] + ["chart/absent.yaml"] * self._flag()
        self.release["chart"]["spec"] |= {"valuesFiles": names, "ignoreMissingValuesFiles": not self._breaks()}

    def _helm_hooks(self) -> None:
        self.release[self.random.choice(["install", "upgrade"])] = {"disableHooks": True}
        self.release["values"]["hookCpu"] = self._cpu()

    def _helm_post_renderer(self) -> None:
        patch = self._patch(self.random.choice(["Job", "Deployment"]))
        self.release["postRenderers"] = [
            {"kustomize": {"patches": [patch], "images": [{"name": "app", "newTag": "3"}]}}
        ]
        if self._flag():
            self.release["postRenderStrategy"] = self.random.choice(["nohooks", "combined"])

    def _helm_metadata(self) -> None:
        self.release["commonMetadata"] = {"labels": {"app": "common"}}

    def _helm_template(self) -> None:
        texts = ['{{ required "needed" .Values.absent }}', "{{ .Values.absent.a }}", "{{ if }}"]
        template = self.random.choice(texts) if self._breaks() else [deployment("worker", self._cpu())]
        self.files["chart/templates/worker.yaml"] = template


def generate(seed: int) -> dict[str, Any]:
    """Return the files of both revisions, and the names of the change's edits."""
    repository = Repository(Random(seed))
    for _ in range(repository.random.randint(1, 4)):
        repository.edit()
    base = copy.deepcopy(repository.files)
    repository.is_change = True
    edits: list[str] = []
    min_edits = repository.random.randint(1, 2)
    while len(edits) < min_edits or repository.files == base:
        edits.append(repository.edit())
    return {"seed": seed, "edits": edits, "base": base, "head": repository.files}
