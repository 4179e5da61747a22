"""Runs any command on a cluster and a manifest that a test builds."""

import json
from pathlib import Path

import pytest

from commands import main
from tests.consistency import manifests as m
from tests.simulation.files import catalogue, scenario


@pytest.fixture
def run(in_tmp_path, capsys, monkeypatch):
    """Return a function that runs a command and returns its exit code and stdout."""
    monkeypatch.setenv("COLUMNS", "200")

    def run_command(command, cluster, manifests, *flags, drain=None, expectations=None, scenario_fields=None):
        changes = {"changes": [{"drain": drain}]} if drain else {}
        gate = scenario(expectations or {"schedulable": "all"}, manifests=["m.json"], **changes)
        gate |= scenario_fields or {}
        files = {
            "c": m.as_list(cluster),
            "m": m.as_list(manifests),
            "catalogue": catalogue("a1"),
            "gate": gate,
            "sweep": gate | {"kind": "Sweep", "axes": [{"seeds": [0]}]},
        }
        for name, data in files.items():
            Path(f"{name}.json").write_text(json.dumps(data))
        if command in ("gate", "sweep"):
            arguments = [f"{command}.json", *(["--jobs", "1"] if command == "sweep" else [])]
        elif command == "drain":
            arguments = []
        else:
            own = {"plan": ["--catalogue", "catalogue.json"], "compare": ["--to-version", "1.37"]}
            arguments = ["-f", "m.json", *own.get(command, ()), *(["--drain", drain] if drain else ())]
        with pytest.raises(SystemExit) as exit_:
            main.run([command, "-c", "c.json", *arguments, *flags])
        return int(exit_.value.code or 0), capsys.readouterr().out

    return run_command


@pytest.fixture(params=["simulate", "gate", "sweep", "explain", "preempt", "capacity", "plan", "compare"])
def command(request):
    return request.param
