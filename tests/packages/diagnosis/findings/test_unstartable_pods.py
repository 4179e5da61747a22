"""A pod that no kubelet can start is the cause in every command, and the values of Secrets stay unread."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import container, web
from tests.support.check_cases.common import NODES
from tests.support.check_cases.starts import SECRET, reading
from tests.support.check_clusters import app

WITHOUT_TAG = web(**container(image="example.com/app:"))


@pytest.mark.parametrize("command", ["explain", "simulate", "gate", "capacity", "capacity --target 2", "plan"])
def test_every_command_blames_the_mistake_and_not_the_nodes(in_tmp_path, command):
    report = cli.ask_json(f"{command} --no-fixes", NODES, [WITHOUT_TAG]).report

    assert report["verdict"] == "no"
    assert [entry["cause"]["code"] for entry in report["blocked"]] == ["pod-cannot-start"]


def test_fix_restores_the_image_that_runs(in_tmp_path):
    fix = cli.ask_json("gate", [*NODES, *app("web", "a1")], [WITHOUT_TAG]).report["fixes"][0]

    values = [operation.get("value") for change in fix["changes"] for operation in change["patch"]]
    assert values == [m.pod_spec(500)["containers"][0]["image"]]


def test_report_on_a_missing_key_has_no_value_of_the_secret(in_tmp_path):
    result = cli.ask_json("gate", NODES, [SECRET, web(**reading("Secret", "pasword"))])

    assert "config-missing" in [finding["code"] for finding in result.report["findings"]]
    assert SECRET["stringData"]["password"] not in result.stdout
