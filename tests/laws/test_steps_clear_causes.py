"""A step clears a cause: new nodes are never in vain, and the first step works as it is printed."""

import json
import re
import shlex

import pytest
import yaml

from tests.laws.answers import ONE_ORDER, run
from tests.laws.files import write, write_objects
from tests.laws.trial import Trial, assume, law
from tests.support import manifests as m
from tests.support.printed_steps import first_step, make_edits

questions = pytest.mark.parametrize(
    "question",
    ["gate -j1 -f release.yaml", "simulate --ignore-pending -f release.yaml", "explain -f release.yaml", "drain n1"],
)
SELECTORS = [{}, {}, {}, {m.HOSTNAME: "n2"}, {m.ZONE: "b"}, {"pool": "genral"}, {"disk": "ssd"}]
COPY = re.compile(r"add (?:a|\d+) nodes? like ([\w.-]*\w)", re.IGNORECASE)


def failing_command(trial, question: str) -> str:
    """Give the release a random selector and the cluster perhaps a cordon, and return a command that fails."""
    rng = trial.rng
    trial.new["spec"]["template"]["spec"]["nodeSelector"] = rng.choice(SELECTORS)
    release = rng.choice([[trial.new], [trial.updated], [trial.new, trial.updated]])
    write("release.yaml", yaml.safe_dump_all(json.loads(json.dumps(release)), sort_keys=False))
    cordoned = rng.choice(["", "n2", "n3"])
    for obj in trial.cluster.objects:
        if (obj["kind"], obj["metadata"]["name"]) == ("Node", cordoned):
            obj.setdefault("spec", {})["unschedulable"] = True
    command = f"{question} -c {write_objects('cluster.json', trial.cluster.objects)} {trial.autoscale} {ONE_ORDER}"
    assume(causes_of(command))
    return command


def causes_of(command: str) -> dict[tuple[str, str], int]:
    """Return how many pods each type of cause blocks, by workload."""
    answer = run(f"{command} --no-fixes -o json")
    assert not answer.is_error
    entries = answer.report["blocked"]
    return {(entry["workload"]["name"], entry["cause"]["type"]): entry["pods"] or 1 for entry in entries}


def with_entries(command: str, entries: list[dict]) -> str:
    return f"{command} --changes {write('changes.json', entries)}" if entries else command


@law(seeds=25, quick=2)
@questions
@pytest.mark.rotates("trial")
def test_no_step_adds_nodes_without_clearing_a_cause(trial, question):
    command = failing_command(trial, question)
    report = run(f"{command} -o json").report
    fixes = ([change["entry"] for change in fix["changes"]] for fix in report["fixes"])
    steps = [entries for entries in fixes if any("add-node" in entry for entry in entries)]
    in_words = (COPY.search(step["text"]) for step in report["summary"]["steps"] if not step["label"])
    steps += ([{"add-node": {"like": match[1], "count": 3}}] for match in in_words if match)
    assume(steps)
    # Only `simulate` counts the pods of a manifest. For `explain`, a pod that needs preemption does not fit.
    command = command.replace("explain", "simulate --ignore-pending --no-preemption")

    for entries in steps:
        without_nodes = [entry for entry in entries if "add-node" not in entry]
        before = run(f"{with_entries(command, without_nodes)} --no-fixes -o json")
        causes = causes_of(with_entries(command, without_nodes))
        after = causes_of(with_entries(command, entries))
        is_cleared = any(after.get(cause, 0) < count for cause, count in causes.items())
        assert is_cleared or before.depends_on_order()


def entries_of(script: str) -> list[dict]:
    """Read the kubectl commands of a screen as changes. The law says nothing about any others."""
    entries = []
    for line in script.replace("\\\n", "").splitlines():
        match shlex.split(line):
            case ["kubectl", "uncordon", *nodes]:
                entries += ({"uncordon": node} for node in nodes)
            case ["kubectl", "label", "nodes", *words]:
                labels = [word for word in words if "=" in word]
                entries += ({"label": f"{node} {label}"} for node in words if "=" not in node for label in labels)
            case ["kubectl", "scale", kind, name, "-n", namespace, replicas]:
                entries.append({"scale": f"{namespace}/{kind}/{name}={replicas.removeprefix('--replicas=')}"})
            case ["kubectl", "patch", kind, name, "-n", namespace, *patch_type, "-p", patch]:
                key = "json-patch" if patch_type == ["--type=json"] else "strategic-patch"
                entries.append({key: {"object": f"{namespace}/{kind}/{name}", "patch": json.loads(patch)}})
            case _:
                assume(False)
    return entries


@law(seeds=25, quick=2)
@questions
@pytest.mark.rotates("trial")
def test_first_step_as_printed_clears_the_cause_that_it_names(trial, question):
    command = failing_command(trial, question)
    report = run(f"{command} -o json").report
    step = next(iter(report["summary"]["steps"]), None)
    assume(step and step["label"].startswith("tested") and not re.search(r"(?i)\badd \d|autoscal", str(step)))
    screen = run(command).stdout
    printed = first_step(screen)
    assume(printed.script or printed.edits)
    entries = entries_of(printed.script)
    named = [entry for entry in report["blocked"] if entry["cause"]["key"] in step["causes"]]
    assume(named)
    before = causes_of(command)
    causes = [(entry["workload"]["name"], entry["cause"]["type"]) for entry in named]
    is_partial = re.search(r"That leaves \d+ replica", " ".join(screen.split()))

    make_edits(printed.edits)

    after = causes_of(with_entries(command, entries))
    assert after.get(causes[0], 0) < (before[causes[0]] if is_partial else 1)


@pytest.mark.usefixtures("in_tmp_path")
def test_search_survives_a_step_after_which_only_the_command_fails():
    """With that step, no simulation is left for a source to work on."""
    trial = Trial("test_first_step_as_printed_clears_the_cause_that_it_names[gate -j1 -f release.yaml-6] 4711")
    trial.draw()

    assert run(f"{failing_command(trial, 'gate -j1 -f release.yaml')} -o json").report["fixes"]
