"""Readers resume the change log where they stopped, and the log drops entries too old to be worth replaying."""

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.cache.build import build_cluster
from kschedctl.control_plane.scheduler.cache.change_log import LogCursor, PodMove, new_pod_move_log
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod
from tests.support.builders import admission_context

NODES = 20
BOUND = 2 * 4 * NODES
(POD,) = build_cluster([Pod(metadata=ObjectMeta(name="p"))], ExistingPodAdmission(admission_context())).pods.records


def change(number: int) -> PodMove:
    return PodMove(row=number % NODES, pod=POD, sign=1)


def test_reader_resumes_where_it_stopped():
    log = new_pod_move_log(NODES)
    log.append(change(0))
    follower = log.cursor()
    log.append(change(1))
    log.append(change(2))

    assert follower.read_new() == [change(1), change(2)]
    assert follower.read_new() == []
    log.append(change(3))
    assert follower.read_new() == [change(3)]


def test_reader_too_far_behind_restarts_at_the_end_of_the_log():
    log = new_pod_move_log(NODES)
    follower = log.cursor()
    for number in range(1000):
        log.append(change(number))

    assert follower.read_new() is None
    log.append(change(1000))
    assert follower.read_new() == [change(1000)]
    followed = [seen for seen in range(log.end) if LogCursor(log, seen).read_new() is not None]
    assert BOUND // 2 <= len(followed) <= BOUND


def test_extend_counts_each_change_and_drops_old_entries():
    log = new_pod_move_log(NODES)
    log.extend(change(number) for number in range(1000))

    assert log.end == 1000
    assert LogCursor(log, 998).read_new() == [change(998), change(999)]
    assert LogCursor(log, 0).read_new() is None
