"""Without the CEL library, a device selector is an error in every command, never a verdict."""

import json
import sys
from pathlib import Path

import pytest

POD, CLUSTER = (str(Path(__file__).parents[3] / "fixtures/dra" / name) for name in ("one.yaml", "cluster.yaml"))
NODE = {"status": {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": "110"}}}
OWN_FILES = {
    "Catalogue": {"shapes": [{"name": "plain", "node": NODE, "pricePerHour": 1}]},
    "Scenario": {"metadata": {"name": "gpu"}, "manifests": [POD], "expectations": {"schedulable": "all"}},
    "Sweep": {"metadata": {"name": "gpu"}, "manifests": [POD], "axes": [{"loseNodes": "gpu-4"}]},
}


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    "command",
    [
        ("explain", POD),
        ("preempt", POD),
        ("simulate", "-f", POD),
        ("capacity", POD),
        ("compare", POD, "--cordon", "gpu-4"),
        ("plan", POD, "--catalogue", "Catalogue.json"),
        ("gate", "Scenario.json"),
        ("sweep", "Sweep.json", "-j", "1"),
    ],
    ids=lambda command: command[0],
)
def test_device_selector_without_cel_library_exits_2(run, monkeypatch, command):
    for kind, fields in OWN_FILES.items():
        Path(f"{kind}.json").write_text(json.dumps({"apiVersion": "kschedctl.dev/v1alpha1", "kind": kind} | fields))
    monkeypatch.setitem(sys.modules, "cel_expr_python", None)
    result = run(*command, "-c", CLUSTER, "-o", "json")
    assert result.code == 2
    assert "device selectors require the CEL library" in result.out + result.err
