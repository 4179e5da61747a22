"""A copy of an operator's pod gives no firm no if the operator has reason to create something else."""

import json

import pytest

from commands import main
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.input_files import write_list

STORE = m.manifest("stores.example.com/v1", "Store", "vault", m.NAMESPACE)
BUILT_IN = s.deployment("vault", spec=m.pod_spec(9000))
CLAIM = s.pvc("data", volumeName="pvc-data")


def owned(owner, on, spec):
    pod = s.aged(s.pod("vault-a", on=on, spec=spec), 1, owner)
    return pod | {"metadata": pod["metadata"] | {"labels": {"app": "vault"}}}


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    ("objects", "changes", "verdict"),
    [
        ([owned(STORE, "", m.pod_spec(9000))], "", "unknown"),
        ([owned(STORE, "a1", s.with_pvc("data")), CLAIM], "--delete shop/pvc/data", "unknown"),
        ([owned(STORE, "a1", s.SPEC)], "--cordon a1", "no"),
        ([*BUILT_IN, owned(BUILT_IN[1], "", m.pod_spec(9000))], "", "no"),
    ],
)
def test_deleting_a_pod(capsys, objects, changes, verdict):
    write_list("c.json", [s.node("a1"), m.zonal_volume(CLAIM, "a"), *objects])
    with pytest.raises(SystemExit):
        main.run(f"simulate -c c.json {changes} --delete shop/pod/vault-a -o json".split())
    report = json.loads(capsys.readouterr().out)
    unknowns = [finding["code"] for finding in report["findings"] if finding["weight"] == "unknown"]
    assert (report["verdict"], "operator-owned" in unknowns) == (verdict, verdict == "unknown")
