"""A NodePool's recorded Ready condition does not outlast the deletion of its node class."""

import pytest

from tests.support import cli
from tests.support.karpenter import READY, cluster, node_class, pool, web

POOL = pool() | {"status": {"conditions": READY}}
CLASS = node_class()
MANIFEST = {key: value for key, value in CLASS.items() if key != "status"}

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def verdict(command, objects, release, **files):
    return cli.ask_json(f"{command} --no-fixes", cluster(POOL, *objects), release, **files).report["verdict"]


@pytest.mark.parametrize("exported", [[CLASS], []], ids=["exported", "not exported"])
def test_pool_adds_no_node_once_its_class_is_pruned(exported):
    assert verdict("gate --base base.json", exported, [web()], base=[MANIFEST]) == "no"
    assert verdict("gate --base base.json", exported, [web(), MANIFEST], base=[MANIFEST]) != "no"


@pytest.mark.parametrize("command", ["simulate", "explain --autoscale"])
def test_pool_adds_no_node_once_its_class_is_deleted(command):
    assert verdict(f"{command} --delete ec2nodeclass/private", [CLASS], [web()]) == "no"


def test_class_that_the_input_lacks_changes_nothing():
    assert verdict("simulate", [], [web()]) != "no"


def test_upgrade_gets_no_surge_node_without_the_class():
    def codes(flags):
        report = cli.ask_json(f"drain general --replace --no-fixes {flags}", cluster(POOL, CLASS)).report
        return {finding["code"] for finding in report["findings"]}

    assert "upgrade-restricted" in codes("--delete ec2nodeclass/private") - codes("")
