"""Every command sees the same effect of a lost or drained node, and the shortcuts of `check` change no risk."""

from collections import Counter

import pytest

from kschedctl.whatif.disruption import spare_nodes
from kschedctl.whatif.disruption.pending_rivals import PendingRivals
from kschedctl.whatif.orders import is_worth_repeating
from kschedctl.whatif.risks import loss_judge
from tests.support import manifests as m
from tests.support.cases import Case, gate
from tests.support.check_clusters import generated

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FLAGS = "--orders 1"


def hit(report, event, node=None):
    """Return the workloads that lack pods or keep a node in the simulated order, by design or not."""
    risks = (risk for risk in report["risks"] if risk["event"] == event and risk["effect"] != "interrupted")
    risks = (risk for risk in risks if risk["cause"]["code"] != "shared-shortage")
    return {risk["workload"]["name"] for risk in risks if node is None or node in risk["targets"]}


def blocked(case):
    return {entry["workload"]["name"] for entry in case.report()["blocked"]}


def test_commands_agree_on_lost_and_drained_nodes(sample_size):
    outcomes = Counter()
    for seed in range(sample_size(60, at_least=5)):
        names, cluster = generated(seed)
        scan = Case(f"check {FLAGS}", cluster).report()
        node = names[seed % len(names)]
        undrainable = hit(scan, "drain", node)
        outcomes[bool(undrainable)] += 1
        others = " ".join(f"--keep {name}" for name in names if name != node)

        assert blocked(Case(f"drain {node} {FLAGS}", cluster)) == undrainable, seed
        assert blocked(gate({"drainable": node}, cluster, options=FLAGS)) == undrainable, seed
        assert blocked(Case(f"drain {node} --replace --max-surge 0 --platform aks {FLAGS}", cluster)) == undrainable, (
            seed
        )
        assert blocked(Case(f"simulate --remove-node {node} {FLAGS}", cluster)) == hit(scan, "node-loss", node), seed
        assert blocked(gate({"survives": {"nodes": 1}}, cluster, options=FLAGS)) == hit(scan, "node-loss"), seed
        assert blocked(gate({"survives": {"zones": 1}}, cluster, options=FLAGS)) == hit(scan, "zone-loss"), seed
        if Case(f"plan --shrink {others} {FLAGS}", cluster).report()["nodes"]:
            assert not undrainable, seed
    assert len(outcomes) == 2


def test_gate_loses_the_margins_that_check_reports(sample_size):
    kinds = set()
    for seed in range(sample_size(40, at_least=4)):
        names, cluster = generated(seed)
        pdbs = [obj for obj in cluster if obj["kind"] == "PodDisruptionBudget"]
        unguarded = [obj for obj in cluster if obj not in pdbs]
        cordon = f"--cordon {names[0]}"
        before = Case(f"check {FLAGS}", unguarded).report()
        after = Case(f"check {FLAGS} {cordon}", cluster).report()
        scenario = Case(f"gate {FLAGS} {cordon}", unguarded, [m.priority_class("low", 1), *pdbs]).report()[
            "scenarios"
        ][0]
        margins = Counter(margin["kind"] for margin in scenario["impact"]["lostMargins"])
        closed = {pdb["metadata"]["name"] for pdb in pdbs if pdb["spec"]["maxUnavailable"] == 0}
        kinds |= margins.keys()

        assert margins["drain"] == len(closed & hit(after, "drain")), seed
        for kind in ("node", "zone"):
            assert margins[kind] == bool(hit(after, f"{kind}-loss") - hit(before, f"{kind}-loss")), seed
    assert kinds


def _is_tight(result, _):
    return is_worth_repeating(result, passes=True)


def test_shortcuts_change_no_risk(sample_size, monkeypatch):
    def risks(cluster):
        fields = ("workload", "event", "effect", "targets", "running", "likelihood")
        return sorted(
            str([risk[field] for field in fields]) for risk in Case("check --orders 3", cluster).report()["risks"]
        )

    monkeypatch.setattr(spare_nodes, "ENOUGH_SLACK", 1)  # the one unchanged node that the proofs need
    for seed in range(sample_size(100, at_least=4)):
        cluster = generated(seed, (3, 5, 8, 12))[1]
        with_shortcuts = risks(cluster)
        with monkeypatch.context() as patch:
            patch.setattr(PendingRivals, "priorities", None)
            patch.setattr(loss_judge, "may_differ_in_other_orders", _is_tight)

            assert risks(cluster) == with_shortcuts, seed
