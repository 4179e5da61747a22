"""A fix that edits `volumes` works on the real template, of which a snapshot lacks the mounts and some volumes."""

import json
import shlex

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, container, web
from tests.support.causes import NODES
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CLAIM = m.manifest("v1", "PersistentVolumeClaim", "uploads", m.NAMESPACE, spec=m.CLAIM_SPEC)
CLUSTER = [*NODES, m.storage_class(), CLAIM]


def mounting(claim_name):
    volume = {"name": "files", "persistentVolumeClaim": {"claimName": claim_name}}
    return web(volumes=[volume], **container(volumeMounts=[{"name": "files", "mountPath": "/files"}]))


def test_removed_volume_takes_its_mounts_along():
    fixes = Case("gate", [*CLUSTER, *app("web", "a1")], [mounting("archive")]).run().report["fixes"]
    patches = [change["patch"] for fix in fixes for change in fix["changes"] if change["patch"]]

    assert [{op["path"].removeprefix("/spec/template/spec/") for op in patch} for patch in patches] == [
        {"volumes", "containers/0/volumeMounts/0"}
    ]


def test_command_finds_a_live_volume_by_its_name():
    report = Case(f"explain deployment/web -n {m.NAMESPACE}", [*CLUSTER, mounting("upload")]).run().report
    words = shlex.split(report["fixes"][0]["changes"][0]["commands"][0])

    assert "--type=strategic" in words
    assert json.loads(words[-1])["spec"]["template"]["spec"] == {
        "volumes": mounting("uploads")["spec"]["template"]["spec"]["volumes"]
    }
