"""The Python API, used as in a notebook."""

from pathlib import Path

import pytest

from kschedctl import (
    CapacityQuestion,
    DrainQuestion,
    SimulationQuestion,
    Transaction,
    capacity,
    drain,
    pods_in,
    simulate,
)
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.errors import ConfigurationError, InputError, UsageError
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain, explain_existing, explain_pending, explain_pod
from kschedctl.operations.preempt.api import preempt_pending
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.whatif.changes.changes import Cordon
from tests.support.builders import node, pod
from tests.support.fixture_files import TEST_DATA
from tests.support.input_files import write_list

FIXTURES = Path(__file__).parents[3] / "fixtures"
TIE = str(TEST_DATA / "explain-tie" / "cluster.yaml")
ANY = str(TEST_DATA / "explain-tie" / "pod.yaml")


def test_explain_returns_node_ties_and_source_location():
    (answer,) = explain(Cluster.load(TIE), ANY)
    assert (answer.outcome, answer.selected_node) == ("Scheduled", "a")
    assert answer.ties is not None
    assert (answer.ties.nodes, answer.ties.random, answer.ties.chance) == (["a", "b", "c"], True, None)
    assert answer.pod.source is not None
    assert (answer.pod.source.file, answer.pod.source.line) == (ANY, 2)


def test_version_and_feature_gates_configure_the_scheduler():
    cluster = Cluster.load(TIE, scheduler=scheduler_of(version="1.34", gates={"StorageCapacityScoring": True}))
    (answer,) = explain(cluster, ANY)
    assert answer.scheduler.version == "1.34"
    assert answer.scheduler.feature_gates == {"StorageCapacityScoring": True}
    assert answer.ties is not None
    assert answer.ties.chance == pytest.approx(1 / 3)


def test_invalid_scheduler_config_error_has_file_and_line(tmp_path):
    path = tmp_path / "scheduler.yaml"
    path.write_text("\n\nkind: KubeSchedulerConfiguration\n")
    with pytest.raises(ConfigurationError) as caught:
        scheduler_of(str(path))
    assert str(caught.value) == f"{path}, line 3: Object 'apiVersion' is missing"


def test_explain_accepts_pod_built_in_python():
    spec = PodSpec(containers=(Container(name="main", image="example.com/app:1"),))
    pod = Pod(api_version="v1", kind="Pod", metadata=ObjectMeta(name="made"), spec=spec)
    assert explain_pod(Cluster.load(TIE), pod).pod.full_name == "default/made"


@pytest.mark.parametrize("sampling", Sampling)
@pytest.mark.parametrize("rule", TieBreak)
def test_results_do_not_depend_on_pod_order(rule, sampling):
    options = SchedulingOptions(tie_break=rule, sampling=sampling, every_failure=True)
    cluster = Cluster.load(str(FIXTURES / "quickstart" / "cluster.yaml"), options=options)
    pods = [str(FIXTURES / "quickstart" / name) for name in ("pod.yaml", "trainer.yaml")]
    first = explain(cluster, *pods)
    assert explain(cluster, *reversed(pods)) == first[::-1]


@pytest.mark.parametrize("rule", TieBreak)
def test_repeated_explain_gives_same_result(rule):
    cluster = Cluster.load(TIE, options=SchedulingOptions(tie_break=rule, every_failure=True))
    first, *others = [explain(cluster, ANY) for _ in range(6)]
    assert others == [first] * 5


def test_transaction_does_not_modify_the_cluster():
    cluster = Cluster.load(str(FIXTURES / "quickstart" / "cluster.yaml"))
    before = explain(cluster, str(FIXTURES / "quickstart" / "pod.yaml"))
    (trainer,) = pods_in(cluster, str(FIXTURES / "quickstart" / "trainer.yaml"))
    with cluster.transaction() as trial:
        assert isinstance(trial, Transaction)
        assert not trial.place(trainer).is_placed
        trial.untaint("gpu-1", "dedicated")
        assert trial.place(trainer).node == "gpu-1"
        after = cluster.with_objects(trial.objects())
    assert explain(cluster, str(FIXTURES / "quickstart" / "pod.yaml")) == before
    assert explain_existing(after, "trainer", "ml").pod.running_on == "gpu-1"


def test_pods_from_workload_manifests_can_be_placed_in_transaction():
    cluster = Cluster.load(str(FIXTURES / "release-shop" / "cluster.yaml"))
    result = pods_in(cluster, str(FIXTURES / "release-shop" / "manifests"))
    assert len({pod.full_name for pod in result}) == len(result) > 1
    with cluster.transaction(diagnose=False) as trial:
        assert {trial.place(each).outcome for each in result} <= {"Scheduled", "Unschedulable"}


def test_running_pod_is_evaluated_as_if_recreated():
    cluster = Cluster.load(str(FIXTURES / "explain-somewhere" / "cluster.yaml"))
    answer = explain_existing(cluster, "load-1")
    assert answer.pod.running_on == "n3"
    assert answer.outcome == "Scheduled"
    assert answer == explain_existing(cluster, "load-1")


@pytest.mark.parametrize("pending", [explain_pending, preempt_pending], ids=["explain", "preempt"])
def test_equivalent_pending_pods_share_one_result(pending, tmp_path):
    path = tmp_path / "cluster.json"
    waiting = [pod("a", cpu="1"), pod("b", cpu="1"), pod("c", cpu="9")]
    write_list(path, [node("n1"), *waiting])
    answers = pending(Cluster.load(str(path)))
    first = next(answers)
    assert (first.outcome, first.pod.name, first.pod.equal_pods) == ("Scheduled", "a", ["b"])
    (second,) = answers
    assert (second.outcome, second.pod.name, second.pod.equal_pods) == ("Unschedulable", "c", [])


def test_reports_describe_changes_passed_from_python():
    cluster = Cluster.load(TIE)
    change = Cordon("a")
    assert simulate(cluster, SimulationQuestion(changes=[change])).changes == ["cordon a"]
    assert drain(cluster, DrainQuestion(nodes=["b"], changes=[change])).changes == ["cordon a"]
    assert capacity(cluster, CapacityQuestion(manifests=[ANY], changes=[change])).changes == ["cordon a"]


def test_unknown_pod_or_manifest_without_pods_raises():
    cluster = Cluster.load(TIE)
    with pytest.raises(UsageError):
        explain_existing(cluster, "none")
    with pytest.raises(InputError):
        explain(cluster, TIE)


def test_explain_leaves_no_pod_in_cluster_state():
    cluster = Cluster.load(TIE)
    state = cluster.session.cluster
    rows = len(state.pods)
    revision = state.journal.revision

    answers = [
        explain_pod(
            cluster,
            Pod(
                api_version="v1",
                kind="Pod",
                metadata=ObjectMeta(name=f"made-{i}"),
                spec=PodSpec(containers=(Container(name="main", image=f"example.com/app:{i % 3}"),)),
            ),
        )
        for i in range(60)
    ]

    assert {answer.selected_node for answer in answers} == {"a"}
    assert (len(state.pods), state.journal.revision) == (rows, revision)
