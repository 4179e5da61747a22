"""Retries: when to retry, how long to wait, and when to give up."""

import pytest

from kschedctl.errors import ClusterError
from kschedctl.live.connection import Response
from kschedctl.live.errors import IncompleteResponse, NoConnection, Unavailable
from kschedctl.live.retry import RetryingReader, Stopped


class Clock:
    """A clock that advances only when the client sleeps."""

    def __init__(self):
        self.now = 100.0
        self.pauses = []

    def __call__(self):
        return self.now

    def wait(self, seconds):
        self.pauses.append(seconds)
        self.now += seconds
        return False


class Replies:
    """A connection that returns these responses in order, then repeats the last one."""

    impersonated = ""

    def __init__(self, *replies):
        self.replies = list(replies)
        self.seconds = []

    def __str__(self):
        return "context test"

    def get(self, path, query, seconds):
        self.seconds.append(seconds)
        reply = self.replies.pop(0) if len(self.replies) > 1 else self.replies[0]
        if isinstance(reply, Exception):
            raise reply
        return reply


def response(status, **headers):
    return Response(status, headers, b'{"message": "later"}')


def reader_of(*replies, seconds=60.0, request_seconds=30.0):
    clock = Clock()
    connection = Replies(*replies)
    reader = RetryingReader(connection, seconds, request_seconds, clock)
    reader._stop_event.wait = clock.wait
    return reader, clock, connection


def test_backoff_doubles_up_to_8_seconds():
    reader, clock, _ = reader_of(*[response(429)] * 7, response(200))
    assert reader.get("/x").status == 200
    assert clock.pauses == [0.5, 1.0, 2.0, 4.0, 8.0, 8.0, 8.0]


@pytest.mark.parametrize(
    ("header", "pause"), [("3", 3.0), ("0", 0.5), ("9999", 32.0), ("Fri, 31 Dec 1999 23:59:59 GMT", 0.5)]
)
def test_retry_after_header_extends_backoff(header, pause):
    reader, clock, _ = reader_of(response(429, **{"Retry-After": header}), response(200))
    reader.get("/x")
    assert clock.pauses == [pause]


@pytest.mark.parametrize("status", [200, 400, 403, 404, 410])
def test_non_retryable_statuses_are_returned_immediately(status):
    reader, clock, _ = reader_of(response(status))
    assert reader.get("/x").status == status
    assert clock.pauses == []


def test_lost_response_is_retried():
    reader, _, connection = reader_of(IncompleteResponse("cut"), IncompleteResponse("cut"), response(200))
    assert reader.get("/x").status == 200
    assert len(connection.seconds) == 3


def test_gives_up_if_next_backoff_would_exceed_timeout():
    reader, clock, _ = reader_of(response(503), seconds=4.0)
    with pytest.raises(ClusterError, match=r"context test: GET /x timed out after 4s: 503 later"):
        reader.get("/x")
    assert clock.pauses == [0.5, 1.0, 2.0]


def test_retry_after_beyond_the_timeout_is_not_called_a_timeout():
    reader, clock, _ = reader_of(response(429, **{"Retry-After": "3600"}), seconds=15.0)
    with pytest.raises(ClusterError, match=r"failed: 429 later \(Retry-After: 3600s\); .* timeout of 15s"):
        reader.get("/x")
    assert clock.pauses == []


def test_request_timeout_is_capped_by_remaining_time():
    reader, _, connection = reader_of(IncompleteResponse("slow"), response(200), seconds=10.0, request_seconds=30.0)
    reader.get("/x")
    assert connection.seconds == [10.0, 9.5]


def test_no_request_is_sent_after_stop():
    reader, _, connection = reader_of(response(200))
    reader.stop()
    with pytest.raises(Stopped):
        reader.get("/x")
    assert connection.seconds == []


def test_timeout_is_shared_by_all_requests():
    reader, clock, _ = reader_of(response(200), seconds=5.0)
    clock.now += 6
    with pytest.raises(ClusterError, match="request not sent"):
        reader.get("/x")


FAILURES = [
    pytest.param(response(503), "503 later", id="an answer that says so"),
    pytest.param(IncompleteResponse("cut"), "cut", id="no answer"),
]


class TestPersistentFailures:
    PATH = "/apis/policy/v1/poddisruptionbudgets"

    @pytest.mark.parametrize(("reply", "trouble"), FAILURES)
    def test_optional_resource_is_abandoned_after_four_retries(self, reply, trouble):
        reader, clock, _ = reader_of(reply)
        with pytest.raises(Unavailable, match=f"context test: GET {self.PATH} keeps failing: {trouble}"):
            reader.get(self.PATH, optional=True)
        assert clock.pauses == [0.5, 1.0, 2.0, 4.0]

    def test_failing_api_group_is_not_retried_for_other_resources(self):
        reader, clock, connection = reader_of(response(503))
        for path in (self.PATH, "/apis/policy/v1/others"):
            with pytest.raises(Unavailable):
                reader.get(path, optional=True)
        assert len(clock.pauses) == 4
        assert len(connection.seconds) == 6

    def test_other_api_groups_get_their_own_retries(self):
        reader, clock, _ = reader_of(response(503))
        for path in (self.PATH, "/apis/apps/v1/replicasets"):
            with pytest.raises(Unavailable):
                reader.get(path, optional=True)
        assert len(clock.pauses) == 8

    def test_required_resource_is_retried_for_longer(self):
        reader, clock, _ = reader_of(response(503))
        with pytest.raises(Unavailable):
            reader.get("/api/v1/pods")
        assert 20 < sum(clock.pauses) <= 30

    def test_http_429_keeps_being_retried_for_optional_resources(self):
        reader, clock, _ = reader_of(*[response(429)] * 6, response(200))
        assert reader.get(self.PATH, optional=True).status == 200
        assert sum(clock.pauses) > 20


class TestNoConnection:
    def test_connection_refused_on_first_request_is_not_retried(self):
        reader, clock, _ = reader_of(NoConnection("connection refused"))
        with pytest.raises(ClusterError, match="context test cannot be reached: connection refused"):
            reader.get("/version")
        assert clock.pauses == []

    def test_connection_refused_after_a_response_is_retried(self):
        reader, clock, _ = reader_of(response(200), *[NoConnection("refused")] * 6, response(200))
        reader.get("/version")
        assert reader.get("/x", optional=True).status == 200
        assert len(clock.pauses) == 6


def test_each_distinct_failure_is_warned_about_once():
    reported = []

    class Told:
        warning = staticmethod(reported.append)

    clock = Clock()
    connection = Replies(response(429), response(429), IncompleteResponse("cut"), response(200))
    reader = RetryingReader(connection, 60.0, 30.0, clock, Told())
    reader._stop_event.wait = clock.wait
    reader.get("/x")
    assert reported == [
        "context test: GET /x: 429 later; retrying for up to 60s",
        "context test: GET /x: cut; retrying for up to 58s",
    ]
