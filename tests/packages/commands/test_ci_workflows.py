"""The Action and the GitLab template run a gate and keep one comment, against a mock API on loopback."""

import json
import os
import re
import shutil
import subprocess
import sys
import threading
import tomllib
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest
import yaml
from packaging.requirements import Requirement

from commands import ci
from tests.support.builders import node, pod
from tests.support.gitops import deployment, write_checkout, write_pull_request
from tests.support.pull_requests import NAMESPACE, NODES, SYSTEM

ROOT = Path(__file__).parents[3]
ACTION = yaml.safe_load((ROOT / "action.yml").read_text())
GITLAB = yaml.safe_load((ROOT / "fixtures/ci/gitlab.yml").read_text())
TOKEN = "s3cret-token"
ROUTES = {
    "github": ("/repos/acme/shop/issues/7/comments", "PATCH", "/repos/acme/shop/issues/comments", "user"),
    "gitlab": ("/projects/5/merge_requests/7/notes", "PUT", "/projects/5/merge_requests/7/notes", "author"),
}


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        api = self.server
        url = urlsplit(self.path)
        comments_path, edit_method, edit_path, author_key = ROUTES[api.system]
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        api.seen.append(self.command)
        status = 404
        reply = {}
        headers = {}
        if api.limits:
            status, headers, reply = api.limits.pop()
        elif self.headers["Authorization"] != f"Bearer {TOKEN}":
            status = 401
        elif self.command != "GET" and api.write_status:
            status = api.write_status
        elif url.path == "/user":
            status, reply = (403, {}) if api.system == "github" else (200, {"id": 1})
        elif (self.command, url.path) == ("GET", comments_path):
            page, size = (int(parse_qs(url.query)[name][0]) for name in ("page", "per_page"))
            status = 200
            reply = api.comments[(page - 1) * size : page * size]
        elif (self.command, url.path) == ("POST", comments_path):
            status = 201
            api.comments.append({"id": len(api.comments), author_key: {"id": 1, "type": "Bot"}} | body)
        elif (self.command, url.path.rpartition("/")[0]) == (edit_method, edit_path):
            status = 200
            api.comments[int(url.path.rpartition("/")[2])] |= body
        self.send_response(status)
        self.send_header("Location", "/elsewhere")
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(json.dumps(reply).encode())

    do_GET = do_POST = do_PATCH = do_PUT = answer  # noqa: N815

    def log_message(self, *arguments):
        pass


@pytest.fixture(params=ROUTES)
def api(request, in_tmp_path, monkeypatch):
    """The mock, with the whole environment of a job. Nothing is inherited that could name a real server."""
    monkeypatch.setenv("no_proxy", "*")
    server = HTTPServer(("127.0.0.1", 0), Handler)
    server.system = request.param
    server.comments = []
    server.seen = []
    server.write_status = 0
    server.limits = []
    url = f"http://127.0.0.1:{server.server_port}"
    Path("event.json").write_text('{"pull_request": {"number": 7}}')
    github = {"GITHUB_ACTIONS": "true", "GITHUB_API_URL": url, "GITHUB_REPOSITORY": "acme/shop"}
    github |= {"GITHUB_EVENT_PATH": "event.json", "GITHUB_STEP_SUMMARY": "gate.md", "GITHUB_OUTPUT": "outputs"}
    gitlab = {"CI_API_V4_URL": url, "CI_MERGE_REQUEST_PROJECT_ID": "5", "CI_MERGE_REQUEST_IID": "7"}
    server.environment = {"GATE_TOKEN": TOKEN} | (github if request.param == "github" else gitlab)
    server.environment |= {"GATE_SUMMARY": "gate.md", "no_proxy": "*"}
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield server
    server.shutdown()
    server.server_close()


@pytest.fixture
def publish(api, monkeypatch):
    """Publish a given report instead of running the gate."""

    def run(markdown, code=0, **environment):
        monkeypatch.setattr(ci, "_run_gate", lambda *_: (code, markdown))
        return ci.main(api.environment | environment)

    return run


def texts(api):
    return [comment["body"].rpartition("\n")[2] for comment in api.comments]


def test_each_named_gate_keeps_one_comment(api, publish):
    assert [publish("first"), publish("second", 1), publish("other", GATE_NAME="eu --> @all")] == [0, 1, 0]
    assert texts(api) == ["second", "other"]
    assert "@" not in api.comments[1]["body"]
    api.seen.clear()
    publish("second")
    assert set(api.seen) == {"GET"}


def test_comment_is_found_on_a_later_page_behind_copies_by_others(api, publish):
    publish("old")
    own = api.comments.pop()
    author_key = ROUTES[api.system][3]
    api.comments += [own | {"id": index, author_key: {"id": 2, "type": "User"}} for index in range(200)]
    api.comments.append(own | {"id": 200})
    publish("new")
    assert texts(api) == ["old"] * 200 + ["new"]


@pytest.mark.parametrize(("status", "token"), [(403, TOKEN), (500, TOKEN), (302, TOKEN), (0, f"{TOKEN}\nx"), (0, "")])
def test_summary_and_verdict_do_not_depend_on_the_comment(api, publish, capsys, status, token):
    api.write_status = status
    assert publish("report", 1, GATE_TOKEN=token) == 1
    assert (Path("gate.md").read_text(), api.comments, api.seen.count("POST")) == ("report\n", [], bool(status))
    output = capsys.readouterr().out
    assert ("no comment" in output, TOKEN in output) == (bool(token), False)


@pytest.mark.parametrize(
    ("limits", "waits", "is_written"),
    [
        ([(403, {"Retry-After": "7"}, {})], [7], True),
        ([(429, {"Retry-After": "7"}, {})] * 3, [7] * 3, True),
        ([(403, {"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": "1030"}, {})], [31], True),
        ([(403, {}, {"message": "You have exceeded a secondary rate limit"})] * 2, [60, 120], True),
        ([(429, {}, {})] * 4, [60, 120, 240], False),
        ([(403, {"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": "4600"}, {})], [], False),
    ],
)
def test_rate_limit_is_waited_for(api, publish, monkeypatch, capsys, limits, waits, is_written):
    api.limits = list(limits)
    seconds = []
    monkeypatch.setattr(ci, "time", SimpleNamespace(time=lambda: 1000, sleep=seconds.append))

    assert (publish("report", 1), seconds, texts(api)) == (1, waits, ["report"] * is_written)
    assert "write access" not in capsys.readouterr().out


def test_merge_queue_has_its_own_comment_once_it_fails(api, publish):
    publish("alone")
    Path("event.json").write_text('{"merge_group": {"head_ref": "refs/heads/gh-readonly-queue/main/pr-7-0a1b"}}')
    queued = (
        {"GITHUB_EVENT_NAME": "merge_group"}
        if api.system == "github"
        else {"CI_MERGE_REQUEST_EVENT_TYPE": "merge_train"}
    )

    for text, code, expected in (("a", 0, []), ("b", 1, ["b"]), ("c", 0, ["c"])):
        assert (publish(text, code, **queued), texts(api)) == (code, ["alone", *expected])


def test_comment_repeats_only_the_gates_own_errors(monkeypatch):
    stderr = "kustomize: s3cret\nerror: the build failed\nerror: internal error: KeyError: s3cret\n"
    stderr += 'error: scenario.yaml, line 1: expected a mapping, got the string "s3cret"\n'
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: SimpleNamespace(returncode=2, stderr=stderr))
    code, markdown = ci._run_gate({"GATE_SNAPSHOT": "a"}, ())

    assert (code, "the build failed" in markdown, "s3cret" in markdown) == (2, True, False)


def test_lock_file_pins_what_pyproject_requires():
    text = (ROOT / "requirements.lock").read_text()
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    entries = re.findall(r"(?m)^(\w.*?)(?: \\)?\n((?: .*\n)*)", text)
    pins = [Requirement(line) for line, _ in entries]
    required = list(map(Requirement, project["project"]["dependencies"]))

    assert "://" not in text
    assert all("--hash=sha256:" in details for _, details in entries)
    direct = {pin.name for pin, (_, details) in zip(pins, entries, strict=True) if "pyproject.toml" in details}
    assert direct == {requirement.name for requirement in required}, "run .ci/lock"
    for dependency in (*required, *map(Requirement, project["build-system"]["requires"])):
        versions = [next(iter(pin.specifier)).version for pin in pins if pin.name == dependency.name]
        assert versions, "run .ci/lock"
        assert all(map(dependency.specifier.contains, versions)), "run .ci/lock"


def test_no_request_is_sent_without_an_api_address_or_a_pull_request(api, publish, monkeypatch):
    monkeypatch.setattr(ci, "build_opener", lambda *_, **__: pytest.fail("sent a request"))
    assert publish("report", GITHUB_API_URL="", CI_API_V4_URL="") == 0
    Path("event.json").write_text("{}")
    assert publish("report", CI_MERGE_REQUEST_IID="") == 0


@pytest.mark.parametrize("inputs", [{}, {"GATE_SNAPSHOT": "x", "GATE_ARGS": "'"}])
def test_invalid_inputs_replace_an_earlier_pass(api, inputs):
    api.comments.append(
        {"id": 0, ROUTES[api.system][3]: {"id": 1, "type": "Bot"}, "body": "<!-- kschedctl gate:  -->"}
    )
    assert ci.main(api.environment | inputs) == 2
    assert ["No verdict" in comment["body"] for comment in api.comments] == [True]


def test_input_values_are_never_options_or_shell_code():
    inputs = {"GATE_SNAPSHOT": "--debug", "GATE_MANIFESTS": "a b\n\n$(id)\n", "GATE_SCENARIOS": "--debug"}
    arguments = ci.gate_arguments(inputs | {"GATE_ARGS": "--scale '$X y'"})
    assert arguments == [
        "--recursive",
        "--filename=a b",
        "--filename=$(id)",
        "--cluster=--debug",
        "--scale",
        "$X y",
        "--",
        "--debug",
    ]


def test_capacity_inputs_take_one_value_per_line():
    inputs = {"GATE_SNAPSHOT": "a", "GATE_SURVIVE": "nodes=1\nzones=1\n", "GATE_MAX_UTILIZATION": "cpu=80%"}
    assert ci.gate_arguments(inputs)[1:-1] == ["--survive=nodes=1", "--survive=zones=1", "--max-utilization=cpu=80%"]


@pytest.mark.parametrize(("value", "is_set"), [("true", True), ("True\n", True), ("false", False), ("", False)])
def test_only_new_is_a_boolean(value, is_set):
    assert ("--only-new" in ci.gate_arguments({"GATE_SNAPSHOT": "a", "GATE_ONLY_NEW": value})) == is_set


@pytest.mark.parametrize("option", ["-o patch", "-opatch", "--output=patch", "--output patch"])
def test_patch_is_written_only_to_a_file(option):
    assert "patch=a" in ci.gate_arguments({"GATE_SNAPSHOT": "a", "GATE_ARGS": "--output-file patch=a"})
    with pytest.raises(ValueError, match="-o patch"):
        ci.gate_arguments({"GATE_SNAPSHOT": "a", "GATE_ARGS": option})


def test_mistyped_boolean_is_an_error():
    with pytest.raises(ValueError, match="only-new"):
        ci.gate_arguments({"GATE_SNAPSHOT": "a", "GATE_ONLY_NEW": "ture"})


def test_action_passes_every_input_through_the_environment():
    steps = ACTION["runs"]["steps"]
    assert not any("${{" in step.get("run", "") for step in steps)
    environment = {name: value for step in steps for name, value in step.get("env", {}).items()}
    assert all(f"inputs.{n} }}}}" in environment[f"GATE_{n.upper().replace('-', '_')}"] for n in ACTION["inputs"])
    assert all(f'"{name}"' in Path(ci.__file__).read_text() for name in steps[-1]["env"])


@pytest.mark.skipif(sys.platform == "win32", reason="runs bash")
def test_last_step_runs_a_gate_and_comments(api):
    Path("manifests").mkdir()
    Path("prod.json").write_text(json.dumps(node("n1")))
    Path("manifests/web.json").write_text(json.dumps(pod("web")))
    Path("manifests/db.yaml").write_text("{apiVersion: example.com/v1, kind: Database, metadata: {name: db}}")
    Path("json.py").write_text("raise SystemExit('a file of the pull request was imported')")
    python = Path("temp/kschedctl/bin/python").absolute()
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    python.chmod(0o755)
    script = ACTION["runs"]["steps"][-1]["run"] if api.system == "github" else GITLAB["scheduling"]["script"][-1]
    environment = {"PATH": f"{python.parent}:{os.defpath}", "RUNNER_TEMP": str(Path("temp").absolute())}
    environment |= {"GATE_SNAPSHOT": "prod.json", "GATE_MANIFESTS": "manifests"}
    assert subprocess.run(["bash", "-ec", script], env=api.environment | environment, check=False).returncode == 2
    (comment,) = api.comments
    assert "Database" in comment["body"]
    assert comment["body"].partition("\n")[2] in Path("gate.md").read_text()
    if api.system == "github":
        assert Path("outputs").read_text() == "exit-code=2\n"
    else:
        assert "Database" in Path("gate.xml").read_text()


@pytest.mark.parametrize(("render", "has_base"), [("chart", False), ("", True)])
def test_missing_base_is_dropped_only_after_a_render(render, has_base):
    arguments = ci.gate_arguments({"GATE_SNAPSHOT": "a", "GATE_RENDER": render, "GATE_BASE": "absent"})

    assert ("--base=absent" in arguments) == has_base


@pytest.mark.skipif(sys.platform == "win32", reason="runs bash")
@pytest.mark.parametrize("api", ["github"], indirect=True)
@pytest.mark.parametrize("base_option", ["", "--base .base"])
def test_scripts_render_and_gate_with_and_without_a_base(api, base_option):
    work = Path.cwd()
    Path("prod.json").write_text(json.dumps([*NODES, *SYSTEM, NAMESPACE, deployment()]))
    environment = api.environment | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "GITHUB_EVENT_PATH": str(work / "event.json"),
        "GATE_SNAPSHOT": str(work / "prod.json"),
        "GATE_RENDER": f"{base_option} apps",
    }
    scripts = [step["run"] for step in ACTION["runs"]["steps"][-2:]]
    environment |= {"GATE_MANIFESTS": f"{work}/rendered/head", "GATE_BASE": f"{work}/rendered/base"}
    environment["RUNNER_TEMP"] = str(work)

    for manifest, exit_code in ((deployment(cpu="200m"), 0), (deployment(cpu="90"), 1), ("kind: [\nmetadata:", 2)):
        write_checkout("head", {"apps/web.yaml": [manifest]})
        write_checkout("head/.base", {"apps/web.yaml": [deployment()]})
        steps = [subprocess.run(["bash", "-ec", text], cwd="head", env=environment, check=False) for text in scripts]
        assert steps[-1].returncode == exit_code
    (comment,) = api.comments
    assert "apps/web.yaml" in comment["body"]


@pytest.mark.skipif(sys.platform == "win32", reason="runs bash")
def test_scripts_gate_a_checkout_against_its_base(api):
    work = Path.cwd()
    Path("prod.json").write_text(json.dumps([*NODES, *SYSTEM, NAMESPACE, deployment()]))
    write_pull_request({"apps/web.yaml": [deployment()]}, {"apps/web.yaml": [deployment(cpu="90")]})
    environment = api.environment | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "GITHUB_EVENT_PATH": str(work / "event.json"),
        "GATE_SNAPSHOT": str(work / "prod.json"),
        "GATE_PATHS": "apps",
    }
    if api.system == "github":
        script = ACTION["runs"]["steps"][-1]["run"]
        environment |= {"RUNNER_TEMP": str(work), "GATE_BASE_REF": "main"}
    else:
        script = "\n".join(GITLAB["scheduling"]["script"][-3:])
        environment["CI_MERGE_REQUEST_DIFF_BASE_SHA"] = "main"

    assert subprocess.run(["bash", "-ec", script], cwd="head", env=environment, check=False).returncode == 1
    (comment,) = api.comments
    assert "apps/web.yaml" in comment["body"]


@pytest.mark.parametrize("name", ["GATE_PATHS", "GATE_BASE_REF"])
def test_paths_and_base_ref_need_each_other(name):
    with pytest.raises(ValueError, match="base-ref"):
        ci.gate_arguments({"GATE_SNAPSHOT": "a", name: "a"})


@pytest.mark.needs("actionlint")
def test_workflows_and_action_steps_pass_actionlint(in_tmp_path):
    (workflows := Path(".github/workflows")).mkdir(parents=True)
    Path(".git").mkdir()
    shutil.copy(ROOT / "action.yml", ".")
    for path in ROOT.glob("fixtures/ci/github*.yml"):
        (workflows / path.name).write_text(re.sub(r"OWNER/kschedctl@\w+", "./", path.read_text()))
    # actionlint checks steps only in workflows.
    call = {"workflow_call": {"inputs": {name: {"type": "string"} for name in ACTION["inputs"]}}}
    job = {"runs-on": "ubuntu-latest", "steps": ACTION["runs"]["steps"]}
    (workflows / "steps.yml").write_text(yaml.safe_dump({"on": call, "jobs": {"gate": job}}))
    result = subprocess.run(["actionlint"], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout + result.stderr) == (0, "")


@pytest.mark.parametrize(("is_private", "exit_code"), [("true", 0), ("false", 1), ("", 1)])
def test_snapshot_workflow_stops_unless_the_repository_is_private(is_private, exit_code):
    workflow = yaml.safe_load((ROOT / "fixtures/ci/github-snapshot.yml").read_text())
    guard = workflow["jobs"]["snapshot"]["steps"][0]
    assert guard["env"] == {"IS_PRIVATE": "${{ github.event.repository.private }}"}
    assert exit_code_of(guard["run"], IS_PRIVATE=is_private) == exit_code


@pytest.mark.parametrize(("visibility", "exit_code"), [("private", 0), ("internal", 0), ("public", 1)])
def test_gitlab_uploads_no_snapshot_to_a_public_project(visibility, exit_code):
    assert exit_code_of(GITLAB["snapshot"]["script"][0], CI_PROJECT_VISIBILITY=visibility) == exit_code


def exit_code_of(script, **variables):
    return subprocess.run(["bash", "-ec", script], env=os.environ | variables, capture_output=True).returncode


def test_gitlab_runs_jobs_without_rules_in_the_merge_request_pipeline():
    rules = GITLAB["workflow"]["rules"]
    assert GITLAB["scheduling"]["rules"][-1] in rules[:2]
    assert rules[-1] == {"when": "always"}


def test_gitlab_keeps_the_pipeline_of_a_protected_branch():
    assert GITLAB["workflow"]["rules"][0] == {"if": '$CI_COMMIT_REF_PROTECTED == "true"'}
