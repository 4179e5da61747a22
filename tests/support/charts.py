"""Charts for tests, a cluster in which one is installed, and a stand-in for Helm."""

import json
import os
import re
import tarfile
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from kschedctl import Cluster, SchedulingOptions
from kschedctl.gitops.charts.options import HelmCommand, HelmOptions
from kschedctl.gitops.charts.package import pack, unpack
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.programs import Programs
from kschedctl.operations.gate import api
from kschedctl.operations.shared.inputs.options import SimulationOptions
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import annotated, labeled, patched
from tests.support.check_clusters import running

RELEASE = "api"
WEB = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: {{ .Values.replicas }}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: main
        image: example.com/app:1
        resources: {requests: {cpu: {{ .Values.cpu }}, memory: 128Mi}}
"""
DEFAULTS = {"replicas": 1, "cpu": "500m"}
SERVED = {"v1": ["Pod"], "apps/v1": ["Deployment"], "policy/v1": ["PodDisruptionBudget"]}


def write_chart(templates=None, defaults=None, directory="web", **metadata):
    """Write a chart. A template is text or an object, and its name may be any path in the chart."""
    files = {"Chart.yaml": {"apiVersion": "v2", "name": "web", "version": "1.0.0"} | metadata}
    files["values.yaml"] = DEFAULTS | (defaults or {})
    for name, content in ({"web": WEB} | (templates or {})).items():
        files[name if "/" in name else f"templates/{name}.yaml"] = content
    for name, content in files.items():
        (path := Path(directory, name)).parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content, indent=1).replace("{{", "{ {"))


def with_pod_fields(text, template=WEB):
    """Add a line to the pod spec of a template."""
    return template.replace("      containers:", f"      {text}\n      containers:")


def owned(obj, release=RELEASE, namespace=m.NAMESPACE, **annotations):
    """Return an object as Helm leaves it in a cluster."""
    names = {"meta.helm.sh/release-name": release, "meta.helm.sh/release-namespace": namespace}
    obj = labeled(annotated(obj, names | annotations), {"app.kubernetes.io/managed-by": "Helm"})
    return patched(obj, metadata={"uid": f"uid-{obj['metadata']['name']}"})


def deployed(name="web", cpu=500, *, pod=None, **ownership):
    """Return a Deployment of the release, with its pod."""
    return running(owned(m.deployment(name, 1, m.pod_spec(cpu, **(pod or {}))), **ownership), "a1")


def snapshot(objects=(), cpu=2000, **header):
    """Return a snapshot of one node."""
    envelope = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenAt": s.ago(0)}
    header = {"kubernetesVersion": "v1.34.3", "servedKinds": SERVED} | header
    dns = m.pod("dns", m.pod_spec(0, nodeName="a1"), "kube-system") | {"status": {"phase": "Running"}}
    return envelope | header | {"items": [m.node("a1", "a", cpu), dns, *objects]}


def gate(objects=(), *flags, chart="web", output="json", **header):
    """Gate the chart."""
    Path("cluster.json").write_text(json.dumps(snapshot(objects, **header)))
    options = ["--release", RELEASE, "-n", m.NAMESPACE, "-c", "cluster.json", "--jobs", "1"]
    return cli.run("gate", chart, *options, "-o", output, *flags, exit_codes=cli.ANY_VERDICT)


def verdict(result):
    """Return the exit code, and the ids of the unknowns."""
    return result.exit_code, [each["code"] for each in result.report["findings"] if each["weight"] == "unknown"]


def live_gate(objects=(), *, deployed_values=None, found=None, stored="", action="upgrade", **options):
    """Gate the chart as the plugin does in a live cluster. The real Helm renders it, and the rest is made up.

    Args:
        objects: The cluster's objects.
        deployed_values: The values of the release, or None if Helm cannot read them.
        found: Values that only a dry run gets, in place of what a lookup finds.
        stored: The manifest of the deployed revision.
        action: Helm's subcommand. An install has no history.
        options: Further fields of HelmOptions.
    """
    real_run = Programs.run

    def run(programs, program, command, *arguments, task):
        if command == "history":
            return json.dumps([{"revision": 1, "status": "deployed"}] if action == "upgrade" else [])
        if command == "get" and arguments[0] == "values" and deployed_values is None:
            raise RenderError("helm failed", detail="Error: connection refused")
        if command == "get":
            return stored if arguments[0] == "manifest" else json.dumps(deployed_values)
        if command != action:
            return real_run(programs, program, command, *arguments, task=task)
        Path("hidden.json").write_text(json.dumps((deployed_values or {}) | (found or {})))
        given = (argument for argument in arguments if argument.startswith(("--values", "--set")))
        manifest = real_run(programs, program, "template", *arguments[:2], "--values=hidden.json", *given, task=task)
        return json.dumps({"manifest": manifest, "config": deployed_values})

    Path("cluster.json").write_text(json.dumps(snapshot(objects)))
    command = HelmCommand(action=action, asks_cluster=True)
    helm = HelmOptions(release=RELEASE, command=command, environment=os.environ, **options)
    scheduling = SchedulingOptions(fixes=False, orders=1)
    with mock.patch.object(Programs, "run", run):
        return api.gate(
            [],
            lambda _: Cluster.load("cluster.json", options=scheduling),
            scheduling,
            manifests=["web"],
            shared=SimulationOptions(namespace=m.NAMESPACE),
            helm=helm,
        )


@contextmanager
def stand_in_helm():
    """Replace Helm with something that prints the templates without their actions."""
    with mock.patch.object(Programs, "find", return_value="helm"), mock.patch.object(Programs, "run", _run):
        yield


def _run(_programs, _program, command, *arguments, task):
    if command == "version":
        return "v3.19.0"
    if command == "package":
        paths = (path for path in Path(arguments[-1]).rglob("*") if path.is_file())
        files = {path.relative_to(arguments[-1]).as_posix(): path.read_bytes() for path in paths}
        return str(Path(arguments[0].partition("=")[2], "web.tgz").write_bytes(pack(files)))
    assert command == "template", task
    assert tarfile.is_tarfile(arguments[0])
    output = ""
    for path, content in unpack(Path(arguments[0]).read_bytes(), "web").items():
        if lookup := re.search(r'list "\S+" "(\w+)".*include `kschedctl-lookup`', content.decode()):
            raise RenderError(
                "helm failed", detail=f"execution error at (web/{path}:1:1): kschedctl-lookup {lookup[1]}"
            )
        if re.fullmatch(r"templates/[^/]+", path):
            output += f"---\n# Source: web/{path}\n{re.sub('{{.*?}}', '', content.decode())}\n"
    return output
