"""Every parameter that names a path has the same guards. The cases come from the command tree.

A new parameter that takes text needs a row in `INPUTS`, `OUTPUTS` or `NOT_PATHS`.
"""

import errno
import gzip
import json
import os
import shlex
import shutil
import subprocess
from contextlib import chdir, closing
from pathlib import Path
from typing import NamedTuple

import pytest
from kschedctl.commands.output_files import MAY_BE_EMPTY

from commands.output_files import OUTPUT_OPTIONS, takes_path
from commands.program import root_command
from kschedctl.observer import SILENT
from kschedctl.sources.manifests.rendered_output import FAILURE_FILE
from tests.support import cli
from tests.support import manifests as m
from tests.support.check_clusters import app
from tests.support.edit_cases import sizes
from tests.support.extender_server import Server
from tests.support.gitops import git
from tests.support.kinds import require
from tests.support.live import server as api_server
from tests.support.option_inputs import write_inputs


class Use(NamedTuple):
    """A path that works, and the arguments that pass it as `{path}`."""

    path: str
    arguments: str = "{flag} {path}"
    replaces_question: bool = False


def argument(path, arguments="{path}"):
    return Use(path, arguments, replaces_question=True)


QUESTIONS = {
    **dict.fromkeys(("explain", "preempt", "simulate", "capacity", "gate", "plan", "compare"), "-f new.json"),
    "drain": "a1",
    "sweep": "sweep.json",
    "snapshot convert": "free.json",
    "render": "nested",
}
ALWAYS = {
    "compare": "--to-version 1.36",
    "sweep": "-j 1",
    "snapshot take": "-o -",
    "render": "--offline --output ../rendered",
}
EXTENDER = "--scheduler-config config-extender.json"
INPUTS = {
    "--add-node": Use("node.json"),
    "--arrivals": Use("arrivals.csv"),
    "--base": Use("huge.json", "{flag} {path}"),
    "--base-kustomize": Use("overlay"),
    "--baseline": Use("report.json"),
    "--catalogue": Use("types.json"),
    "--changes": Use("changes.json"),
    "--cluster": Use("node.json"),
    "--costs": Use("costs.json", "--suggest {flag} {path}"),
    "--edit": Use("sizes.json", "--base-ref HEAD {flag} {path}"),
    "--extender-recording": Use("calls.jsonl"),
    "--filename": Use("pod.json"),
    "--instance-types": Use("tiny-types.json"),
    "--kubeconfig": Use("kubeconfig-viewer.json"),
    "--kustomize": Use("overlay"),
    "--node-groups": Use("groups.json"),
    "--patch": Use("cordon-patch.json"),
    "--plugin": Use("closed.py", "{flag} {path}:Closed"),
    "--pod-templates": Use("templates.json"),
    "--right-size": Use("krr.json"),
    "--scenario": Use("scenario.json"),
    "--scheduler-config": Use("config.json"),
    "--shape": Use("node.json", "--target 5 {flag} {path}"),
    "--since": Use("full.json"),
    "--strategic-patch": Use("cordon-patch.json", "{flag} node/b1={path}"),
    "--to-cluster": Use("full.json"),
    "--to-scheduler-config": Use("config.json"),
    "after": argument("full.json", "free.json {path}"),
    "before": argument("full.json", "{path} free.json"),
    "inputs": argument("full.json"),
    "manifests": argument("pod.json"),
    "pods": argument("pod.json"),
    "scenario_files": argument("scenario.json"),
    "capacity --catalogue": argument("types.json", "--by namespace {flag} {path}"),
    "capacity --since": argument("full.json", "{flag} {path}"),
    "config translate file": argument("policy.json"),
    "config validate file": argument("config.json"),
    "config view file": argument("config.json"),
    "conformance files": argument("wrong.jsonl"),
    "render --base": Use("../base"),
    "--values": argument("values.yaml", "chart {flag} {path}"),
    "render paths": argument("pod.json"),
    "sweep file": argument("sweep.json"),
    "view file": argument("report.json"),
}
OUTPUTS = {
    "--extender-recording": Use("out.jsonl", EXTENDER + " --allow-extenders {flag} {path}"),
    "--graph": Use("out.dot"),
    "--metrics-file": Use("out.txt"),
    "--names-to": Use("out.json", "--redact names {flag} {path}"),
    "--output-file": Use("out.xml", "{flag} junit={path}"),
    "--results": Use("out.jsonl"),
    "--save-fix": Use("out.yaml", "--cordon b1 {flag} {path}"),
    "capacity --save-fix": Use("out.yaml", "--target 5 --shape like=b1 {flag} {path}"),
    "plan --save-fix": Use("out.yaml", "--catalogue types.json --scale shop/deploy/new=9 {flag} {path}"),
    "mcp --extender-recording": None,  # it calls no extenders
    "render --output": Use("out"),
    "snapshot convert --output": Use("out.json"),
    "snapshot take --output": Use("out.json"),
}
NOT_PATHS = """
    --allow-caveat --api-versions --as --as-group --columns --context --cordon --delete --destination --drain
    --fail-domain --feature-gates --grow --headroom --keep --keep-annotation --kube-version --kubernetes-version
    --label --listen --max-surge --max-unavailable --namespace --node --platform --pod-selector --priority
    --proportions --rate --release --remove-node --replace-pool --replicas --repo --rows --scale --selector --set
    --set-string --show --survive --taint --to-feature-gates --to-version --uncordon --versus nodes --max-utilization
    --base-ref --chart-version --set-json --set-literal
"""
CHART_PATHS = {"--chart", "--set-file"}
"""Helm reads these, and reports the unreadable ones."""
LOGS = ("--extender-recording", "--results")
"""These files grow line by line, so that an interrupted run keeps its work."""
LONG_NAME = "x" * 300


def parameters(command, path=()):
    yield from (((" ".join(path), parameter.opts[0]), parameter) for parameter in command.params)
    for name in command.list_commands(None) if hasattr(command, "list_commands") else ():
        yield from parameters(command.get_command(None, name), (*path, name))


PARAMETERS = dict(parameters(root_command()))


def uses(table):
    rows = {(command, flag): table.get(f"{command} {flag}", table.get(flag)) for command, flag in PARAMETERS}
    return {key: use for key, use in rows.items() if use}


READERS = uses(INPUTS)
WRITERS = uses(OUTPUTS)


def words(key, use, path):
    return shlex.split(use.arguments.format(flag=key[1], path=shlex.quote(path)))


def command_line(key, use, path):
    command, flag = key
    question = "" if use.replaces_question else QUESTIONS.get(command, "")
    cluster = "-c free.json" if (command, "--cluster") in PARAMETERS and flag != "--kubeconfig" else ""
    return [*f"{command} {question} {cluster} {ALWAYS.get(command, '')}".split(), *words(key, use, path)]


def contents():
    files = (path for path in Path("..").rglob("*") if {".git", "__pycache__"}.isdisjoint(path.parts))
    return {path: path.read_bytes() for path in files if os.path.isfile(path) and path.name != FAILURE_FILE}


@pytest.fixture(scope="module")
def originals(tmp_path_factory):
    """Start a mock API server and a mock extender, and return a Git repository with inputs that name them."""
    with api_server.running() as api, closing(Server()) as extender, chdir(tmp_path_factory.mktemp("paths")):
        write_inputs(api.url, extender.url)
        extender.answers["filter"] = lambda _: {"NodeNames": ["b1"]}
        api.always("/version", api_server.Reply(body={"gitVersion": "v1.36.0"}))
        api.always(api_server.NODES, api_server.items("Node", m.node("a1"), m.node("b1")))
        api.always(api_server.PODS, api_server.items("Pod", app("web", "a1")[-1]))
        Path("overlay/kustomization.yaml").write_text("resources: [rendered.json]")
        Path("chart/templates").mkdir(parents=True)
        Path("chart/Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        shutil.copy("new.json", "chart/templates/new.yaml")
        Path("values.yaml").write_text("replicas: 1")
        cli.run(
            *f"explain pod.json -c free.json {EXTENDER} --allow-extenders --extender-recording calls.jsonl".split()
        )
        Path("sizes.json").write_text(json.dumps(sizes("shop/Deployment/new")))
        subprocess.run(["git", "init", "--quiet", "--template="], check=True)
        git("commit", "--allow-empty", "--message=base", directory=".")
        yield Path.cwd()


@pytest.fixture
def key(command, flag):
    """The key of a test that has its two parts as parameters."""
    return command, flag


@pytest.fixture
def workspace(originals, tmp_path, monkeypatch, key):
    if key[1] == "--values":
        require("helm")
    if key == ("render", "--base"):
        shutil.copytree(originals, tmp_path / "base")
    monkeypatch.chdir(shutil.copytree(originals, tmp_path / "head"))
    monkeypatch.setenv("PATH", os.getcwd(), prepend=os.pathsep)
    monkeypatch.setenv("KUBECONFIG", "kubeconfig-admin.json")
    monkeypatch.setattr("commands.mcp_server.serve", lambda served, _namespace: served.load(SILENT))
    monkeypatch.setattr("kschedctl.sources.files.content.SMALL_UNPACKED_BYTES", 2**16)


@pytest.fixture
def refusal_faults(run, workspace):
    """Return a function that runs a command which must fail, and lists what is wrong with its failure."""

    def faults_of(arguments, expected_text, exit_codes=(2,)):
        before = contents()
        result = run(*arguments)
        output = " ".join((result.out + result.err).split())
        faults = {
            f"exit code {result.code}": result.code not in exit_codes,
            "crash": "internal error" in output,
            f"no mention of {expected_text}": expected_text not in output,
            "files changed": contents() != before,
        }
        return [f"{shlex.join(arguments)}: {fault}: {output[:200]}" for fault, occurs in faults.items() if occurs]

    return faults_of


def unreadable_paths(key):
    """Create what no reader may accept, with the extension of an input that works."""
    example = READERS[key].path
    suffix = Path(example).suffix
    aliases = "".join(f"a{level + 1}: &a{level + 1} [{f'*a{level},' * 9}]\n" for level in range(9))
    files = {
        "binary": b"\x00\xff\xfe" * 9,
        "text": b"hello",
        "deep": b"[" * 5000,
        "aliases": f"a0: &a0 x\n{aliases}".encode(),
    }
    if suffix:
        files["bomb"] = gzip.compress(Path(example).read_bytes() + b"\n" * 2**21)
    for name, content in files.items():
        Path(name + suffix).write_bytes(content)
    os.symlink(f"loop{suffix}", f"loop{suffix}")
    # For `render`, an empty path is the repository's root.
    empty = [] if key[0] == "render" or key[1] in MAY_BE_EMPTY else [""]
    return [*empty, *(name + suffix for name in ("absent", "loop", "free.json/below", LONG_NAME, *files))]


def text_of_error(key, path):
    """Return what the error about an unreadable path has to contain."""
    if "" in words(key, READERS[key], path):  # reading the working directory instead would fail too
        return "the value is empty"
    if key[1] == "--kubeconfig" and path.startswith(LONG_NAME):  # such a value may be credentials
        return "not as its content"
    if key == ("render", "--values") and Path(path).stem in ("text", "deep", "aliases"):
        return "cannot render chart"  # Helm parses a copy of the file, and names that
    return path[:20]


def test_every_parameter_that_takes_text_has_a_row():
    texts = {key for key, parameter in PARAMETERS.items() if parameter.type.name in ("str", "path", "filename")}
    assert {flag for _, flag in texts - READERS.keys() - WRITERS.keys()} == {*NOT_PATHS.split(), *CHART_PATHS}


def test_overwrite_guard_knows_every_path():
    assert {key for key, parameter in PARAMETERS.items() if takes_path(parameter)} == {*READERS, *WRITERS}
    assert {flag for _, flag in WRITERS} == OUTPUT_OPTIONS.keys()


@pytest.mark.parametrize(
    ("command", "flag", "use"), [pytest.param(*key, use, id=" ".join(key)) for key, use in READERS.items()]
)
@pytest.mark.rotates("command")
def test_unreadable_input_is_an_error_that_names_it(refusal_faults, key, use):
    faults = []
    exit_codes = (1, 2) if key == ("config validate", "file") else (2,)  # an invalid file is its no
    for path in unreadable_paths(key):
        faults += refusal_faults(command_line(key, use, path), text_of_error(key, path), exit_codes)
    assert not faults, "\n".join(faults)
    cli.run(*command_line(key, use, use.path))  # a path that works gives an answer


@pytest.mark.parametrize("key", WRITERS, ids=" ".join)
@pytest.mark.usefixtures("only_input_guard")
def test_output_never_replaces_an_input(refusal_faults, key):
    command, flag = key
    faults = []
    for reader, use in READERS.items():
        if reader[0] == command and reader != key and (reader[1], flag) != ("--changes", "--save-fix"):  # it appends
            link = Path(WRITERS[key].path)
            link.symlink_to(f"{use.path}/rendered.json" if Path(use.path).is_dir() else use.path)
            arguments = [*command_line(reader, use, use.path), *words(key, WRITERS[key], link.name)]
            if reader[1] == "--scheduler-config":  # the writer may pass another one, and the last one counts
                arguments += words(reader, use, use.path)
            effect = "write into the checkout" if reader == ("render", "--base") else "overwrite the input"
            faults += refusal_faults(arguments, f"would {effect}")
            link.unlink()
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("key", [key for key in WRITERS if (key[0], "--chart") in PARAMETERS], ids=" ".join)
@pytest.mark.usefixtures("only_input_guard")
def test_output_never_replaces_what_helm_reads(refusal_faults, key):
    shutil.make_archive("chart", "gztar", base_dir="chart")
    Path("a,b.txt").write_text("text")
    Path("chart/linked").symlink_to("../overlay")
    Path("overlay/back").symlink_to("../chart")
    cases = [
        ("--chart chart.tar.gz", "chart.tar.gz"),
        ("--chart chart", "chart/Chart.yaml"),
        ("--chart chart", "chart/templates/new.yaml"),
        ("chart", "chart/templates/new.yaml"),
        ("chart", "overlay/rendered.json"),
        ("chart --set-file a=values.yaml", "values.yaml"),
        (r"chart --set-file a=values.yaml,b=a\,b.txt", "a,b.txt"),
        ("chart --set-file a={pod.json,values.yaml}", "values.yaml"),
    ]
    if key[0] == "gate":
        cases += [
            ("--helm install api ./chart", "chart/templates/new.yaml"),
            ("--helm install api ./chart --set-file a=values.yaml", "values.yaml"),
        ]
    faults = []
    for inputs, path in cases:
        arguments = [key[0], *inputs.split(), "-c", "free.json", *words(key, WRITERS[key], path)]
        faults += refusal_faults(arguments, "would overwrite the input")
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("key", WRITERS, ids=" ".join)
def test_failed_write_is_an_error_that_changes_nothing(refusal_faults, monkeypatch, key):
    def fill_disk(_descriptor):
        raise OSError(errno.ENOSPC, "No space left on device")

    use = WRITERS[key]
    os.symlink(f"loop-{use.path}", f"loop-{use.path}")
    faults = []
    for path in ("", f"free.json/{use.path}", f"loop-{use.path}", LONG_NAME + use.path):
        faults += refusal_faults(command_line(key, use, path), path[:20])
    cli.run(*command_line(key, use, use.path))  # a path that works gives an answer
    assert Path(use.path).exists()
    if key[1] not in LOGS:
        monkeypatch.setattr(os, "fsync", fill_disk)
        faults += refusal_faults(command_line(key, use, use.path), use.path)
    assert not faults, "\n".join(faults)


@pytest.mark.usefixtures("workspace")
@pytest.mark.parametrize("key", [key for key in READERS if key[0] == "render"], ids=" ".join)
def test_unreadable_input_invalidates_the_earlier_render(run, key):
    use = READERS[key]
    for path in unreadable_paths(key):
        codes = [run(*command_line(key, use, name)).code for name in (use.path, path)]
        assert (*codes, run("gate", "-c", "free.json", "-f", "../rendered/head").code) == (0, 2, 2), path
