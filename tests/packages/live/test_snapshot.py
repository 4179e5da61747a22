"""Snapshots of a recorded cluster contain exactly the right objects, or fail with an actionable error."""

import gzip
import json
import re
import threading
from _thread import interrupt_main
from collections import Counter
from pathlib import Path
from typing import Any

import msgspec
import pytest

from kschedctl.errors import ClusterError
from kschedctl.live import connect, read_cluster, take_snapshot
from kschedctl.objects.kinds import KINDS
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.sources.snapshots.snapshot import Snapshot
from kschedctl.sources.stored_forms.reduction import reduce_object
from tests.support.live.server import DATA, NODES, NOW, OLD_TOKEN, PDBS, PODS, ApiServer, Reply, items, status, take


def recorded() -> Counter[str]:
    """Count the objects of each kind in the recorded lists."""
    seen: dict[tuple[str, str], str] = {}
    with gzip.open(DATA / "responses.jsonl.gz", "rt") as lines:
        for line in lines:
            body = json.loads(line)["response"]["body"]
            for item in body.get("items") or ():
                seen[body["kind"], item["metadata"]["uid"]] = body["kind"].removesuffix("List")
    return Counter(seen.values())


def kinds(snapshot: Snapshot) -> Counter[str]:
    return Counter(obj.kind for obj in snapshot.objects)


def first_pods_page(server: ApiServer, token: str = OLD_TOKEN) -> Reply:
    page = json.loads(server.recording.find("admin", PODS).content)
    page["metadata"]["continue"] = token
    return Reply(200, page)


class TestGoodServer:
    def test_snapshot_contains_every_object(self, admin):
        assert kinds(take(admin)) == recorded()

    def test_nodes_match_api_server_responses(self, admin, server):
        nodes = {obj.name: obj for obj in take(admin).objects if isinstance(obj, Node)}
        assert len(nodes) == 45
        page = json.loads(server.recording.find("admin", NODES).content)
        for item in page["items"]:
            whole = msgspec.convert({**item, "apiVersion": "v1", "kind": "Node"}, Node)
            assert nodes[whole.name] == reduce_object(whole)

    def test_pods_keep_api_server_order(self, admin):
        pods = [(obj.namespace, obj.name) for obj in take(admin).objects if isinstance(obj, Pod)]
        assert len(pods) == 230
        assert pods == sorted(pods)

    def test_header_records_time_server_and_versions(self, admin, server):
        server.always("/version", Reply(200, {"gitVersion": "v1.36.2"}))
        header = take(admin).header
        assert header.taken_at == "2026-03-01T10:00:00Z"
        assert header.taken_by.startswith("kschedctl ")
        assert (header.origin.server, header.origin.context) == (server.url, "admin")
        assert header.kubernetes_version == "v1.36.2"
        assert header.resource_versions["pods"] == "744"
        assert header.resource_versions["csinodes.storage.k8s.io"] == "744"
        assert header.notes == ()

    @pytest.mark.parametrize(
        ("emulated", "told"),
        [("37", "v1.37.2"), ("36", "v1.37.2 emulating 1.36"), ("", "v1.37.2")],
        ids=["itself", "an older one", "not said"],
    )
    def test_header_records_emulated_version(self, admin, server, emulated, told):
        body = {"gitVersion": "v1.37.2", "minor": "37+", "emulationMinor": emulated}
        server.always("/version", Reply(200, body))
        assert take(admin).header.kubernetes_version == told

    def test_unserved_kinds_are_recorded_as_harmless(self, admin):
        missing = {entry.resource: entry for entry in take(admin).header.missing}
        assert set(missing) == {
            "resourcequotas",
            "cronjobs.batch",
            "horizontalpodautoscalers.autoscaling",
            "volumeattributesclasses.storage.k8s.io",
            "devicetaintrules.resource.k8s.io",
            "podgroups.scheduling.k8s.io",
            "compositepodgroups.scheduling.k8s.io",
            "workloads.scheduling.k8s.io",
        }
        assert {(entry.reason, entry.weakens) for entry in missing.values()} == {("NotServed", "")}

    def test_only_get_requests_are_sent(self, admin, server):
        take(admin)
        assert {seen.method for seen in server.seen} == {"GET"}
        assert len(server.seen) > len(KINDS)

    def test_chunk_size_is_sent_as_list_limit(self, admin, server):
        take(admin, chunk_size=77)
        assert [query["limit"] for query in server.paths(PODS)] == ["77"] * 3

    def test_chunk_size_zero_disables_pagination(self, admin, server):
        take(admin, chunk_size=0)
        assert all("limit" not in query for query in server.paths(PODS))

    def test_progress_is_reported_after_each_page(self, admin):
        steps = []

        class Steps:
            def progress(self, what, done, total):
                steps.append((what, done, total))

            def warning(self, text): ...

            def note(self, text): ...

        take_snapshot(admin, NOW, observer=Steps())
        assert [step for step in steps if step[0] == "pods"] == [
            ("pods", 100, 230),
            ("pods", 200, 230),
            ("pods", 230, 230),
        ]

    def test_live_cluster_loads_with_all_objects_and_origin(self, admin):
        loaded = read_cluster(admin, NOW)
        assert len(loaded.objects) == sum(recorded().values())
        assert loaded.snapshots[0].origin.context == "admin"
        assert loaded.place_of(loaded.objects[3]).file == str(admin)


class TestExpiredPages:
    def test_list_restarts_after_first_410_gone(self, admin, server):
        server.plan(PODS, first_pods_page(server))
        snapshot = take(admin)
        assert kinds(snapshot) == recorded()
        assert [note.code for note in snapshot.header.notes] == ["list-restarted"]
        assert [query.get("continue", "") for query in server.paths(PODS)][:3] == ["", OLD_TOKEN, ""]

    def test_list_continues_with_offered_token_after_second_410(self, admin, server):
        first = first_pods_page(server)
        expired = server.recording.find("admin", f"{PODS}?continue={OLD_TOKEN}")
        server.plan(PODS, first, expired, first, expired)
        snapshot = take(admin)
        assert kinds(snapshot) == recorded()
        assert [note.code for note in snapshot.header.notes] == ["list-restarted", "list-inconsistent"]
        assert "items after the first 100 are newer" in snapshot.header.notes[1].text

    def test_repeated_410_without_token_fails_with_chunk_size_hint(self, admin, server):
        first = first_pods_page(server)
        expired = status(410, "Expired", "The provided continue parameter is too old")
        server.plan(PODS, first, expired, first, expired, first, expired)
        with pytest.raises(ClusterError, match="the list of pods keeps expiring before it is complete") as caught:
            take(admin)
        assert "--chunk-size" in caught.value.hint

    def test_list_restarts_after_invalid_continue_token(self, admin, server):
        server.plan(PODS, first_pods_page(server, "garbage"))
        snapshot = take(admin)
        assert kinds(snapshot) == recorded()
        assert [note.code for note in snapshot.header.notes] == ["list-restarted"]

    def test_repeatedly_invalid_continue_token_is_an_error(self, admin, server):
        page = first_pods_page(server, "garbage")
        broken = server.recording.find("admin", f"{PODS}?continue=garbage")
        assert broken.status == 400
        server.plan(PODS, page, broken, page, broken)
        with pytest.raises(ClusterError, match="400: invalid continue token"):
            take(admin)


class TestRbac:
    def test_forbidden_pod_list_fails_with_rbac_hint(self, as_):
        with pytest.raises(ClusterError, match="cannot list") as caught:
            take(as_("viewer"))
        assert "snapshot rbac" in caught.value.hint
        assert "verbs [list]" in caught.value.hint

    def test_forbidden_optional_kind_is_recorded_with_rbac_rule(self, admin, server):
        server.always(PDBS, status(403, "Forbidden", "poddisruptionbudgets.policy is forbidden"))
        snapshot = take(admin)
        assert kinds(snapshot) == recorded() - Counter(PodDisruptionBudget=1000)
        entry = next(entry for entry in snapshot.header.missing if entry.reason == "Forbidden")
        assert entry.resource == "poddisruptionbudgets.policy"
        assert entry.message == "poddisruptionbudgets.policy is forbidden"
        assert "no PDB protects" in entry.weakens
        assert entry.rule is not None
        assert msgspec.to_builtins(entry.rule) == {
            "apiGroups": ("policy",),
            "resources": ("poddisruptionbudgets",),
            "verbs": ("list",),
        }

    def test_http_401_fails_without_retry(self, as_, server):
        with pytest.raises(ClusterError, match=r"rejected the credentials \(401\)") as caught:
            take(as_("invalid"))
        assert "log in again" in caught.value.hint
        assert len(server.seen) == 1

    def test_impersonation_headers_are_sent(self, kubeconfig, server):
        connection = connect(str(kubeconfig), as_user="jane", as_groups=("dev", "ops"))
        take(connection)
        assert {seen.headers["impersonate-user"] for seen in server.seen} == {"jane"}
        assert {seen.headers["impersonate-group"] for seen in server.seen} <= {"dev", "ops"}


class TestVersions:
    CLAIMS = "/apis/resource.k8s.io/{}/resourceclaims"
    NOT_FOUND = status(404, "NotFound", "the server could not find the requested resource")

    def test_falls_back_to_older_api_version(self, admin, server):
        server.always(self.CLAIMS.format("v1"), self.NOT_FOUND)
        claim = {"metadata": {"name": "c", "namespace": "default", "uid": "u"}, "spec": {}}
        server.always(self.CLAIMS.format("v1beta2"), items("ResourceClaim", claim))
        claims = [obj for obj in take(admin).objects if obj.kind == "ResourceClaim"]
        assert [(claim.api_version, claim.name) for claim in claims] == [("resource.k8s.io/v1beta2", "c")]

    def test_kind_served_only_in_unsupported_version_is_recorded_missing(self, admin, server):
        server.always(self.CLAIMS.format("v1"), self.NOT_FOUND)
        server.always("/apis/resource.k8s.io", Reply(200, {"versions": [{"version": "v1beta1"}]}))
        server.always("/apis/resource.k8s.io/v1beta1", Reply(200, {"resources": [{"name": "resourceclaims"}]}))
        missing = {entry.resource: entry for entry in take(admin).header.missing}
        entry = missing["resourceclaims.resource.k8s.io"]
        assert (entry.reason, entry.message) == ("OtherVersion", "served as v1beta1; supported: v1, v1beta2")
        assert entry.weakens


TROUBLE = {
    "429": Reply(429, {"message": "too many requests"}, {"Retry-After": "1"}),
    "500": status(500, "InternalError", "etcdserver: leader changed"),
    "503": Reply(503, b"upstream connect error"),
    "504": status(504, "Timeout", "the request timed out"),
    "cut in the body": Reply(200, {"items": []}, cut=True),
}


class TestServerFaults:
    @pytest.mark.parametrize("reply", TROUBLE.values(), ids=TROUBLE)
    def test_transient_server_error_is_retried(self, admin, server, reply):
        server.plan(PODS, reply)
        assert kinds(take(admin)) == recorded()
        assert len(server.paths(PODS)) == 4

    def test_connection_dropped_mid_page_is_retried(self, admin, server):
        whole = server.recording.find("admin", PODS)
        server.plan(PODS, Reply(200, whole.body, cut=True))
        assert kinds(take(admin)) == recorded()

    def test_retry_after_header_is_honored(self, admin, server, retry_clock):
        server.plan(PODS, Reply(429, {}, {"Retry-After": "2"}))
        take(admin)
        assert retry_clock.pauses == [2]

    def test_request_timeout_is_30_seconds(self, admin, server, retry_clock):
        assert kinds(take(admin, timeout=120.0)) == recorded()
        assert set(retry_clock.request_timeouts.values()) == {30}

    def test_persistent_429_fails_after_timeout(self, admin, server, retry_clock):
        server.always(PODS, status(429, "TooManyRequests", "the apiserver is overloaded"))
        with pytest.raises(ClusterError, match="GET /api/v1/pods timed out after 2s") as caught:
            take(admin, timeout=2.0)
        assert "429 the apiserver is overloaded" in str(caught.value)
        assert "--timeout" in caught.value.hint
        assert retry_clock.pauses == [0.5, 1]

    def test_unavailable_api_group_is_skipped_and_recorded(self, admin, server, retry_clock):
        for kind in KINDS:
            if kind.group == "resource.k8s.io":
                for version in kind.api_versions:
                    server.always(f"/apis/{version}/{kind.plural}", Reply(503, b"service unavailable\n"))
        snapshot = take(admin)
        assert retry_clock.latest < 8
        missing = {entry.resource: entry for entry in snapshot.header.missing if entry.reason == "Unavailable"}
        assert len(missing) == 5
        entry = missing["resourceclaims.resource.k8s.io"]
        assert "GET /apis/resource.k8s.io/v1/resourceclaims keeps failing: 503 service unavailable" in entry.message
        assert entry.weakens
        assert not any(obj.kind == "ResourceClaim" for obj in snapshot.objects)
        assert kinds(snapshot)["Pod"] == 230

    def test_hanging_request_times_out(self, admin, server, retry_clock):
        server.hang(PODS)
        retry_clock.expiring.add(PODS)
        with pytest.raises(ClusterError, match=r"GET /api/v1/pods timed out after 0\.05s"):
            take(admin, timeout=0.05)
        assert retry_clock.request_timeouts[PODS] == 0.05

    def test_html_login_page_response_is_an_error(self, admin, server):
        server.always(PODS, Reply(200, b"<html>Please log in</html>", {"Content-Type": "text/html"}))
        with pytest.raises(ClusterError, match="GET /api/v1/pods returned 200: <html>Please log in"):
            take(admin)

    def test_a_redirect_to_another_server_is_not_followed(self, admin, server):
        server.always(PODS, Reply(302, b"", {"Location": server.url.replace("https", "http")}))
        with pytest.raises(ClusterError, match="GET /api/v1/pods returned 302"):
            take(admin)

    def test_http_404_for_nodes_is_an_error(self, admin, server):
        server.always(NODES, TestVersions.NOT_FOUND)
        with pytest.raises(ClusterError, match="does not serve nodes"):
            take(admin)

    @pytest.mark.parametrize(
        ("nodes", "told"),
        [
            pytest.param(
                [{"metadata": {"name": "n1"}, "spec": {"unschedulable": "maybe"}}],
                "a Node that cannot be read: spec.unschedulable: expected true or false",
                id="another type",
            ),
            pytest.param(
                [{"metadata": {"name": "n1"}, "status": {"allocatable": {"cpu": "4 cores"}}}],
                'a Node that cannot be read: status.allocatable.cpu: "4 cores" is not a valid quantity',
                id="no quantity",
            ),
            pytest.param([{"metadata": {"labels": {}}}], "a Node without metadata.name", id="no name"),
            pytest.param([{"metadata": {"name": "n1"}}] * 2, "a Node n1 twice", id="twice"),
        ],
    )
    def test_invalid_or_duplicate_node_from_server_is_an_error(self, admin, server, nodes, told):
        server.always(NODES, items("Node", *nodes))
        with pytest.raises(ClusterError, match=f"sent {re.escape(told)}"):
            take(admin)

    def test_null_fields_are_treated_as_absent(self, admin, server):
        node = {"metadata": {"name": "n1", "labels": None}, "spec": {"taints": None}, "status": {}}
        server.always(NODES, items("Node", node))
        nodes = [obj for obj in take(admin).objects if isinstance(obj, Node)]
        assert [node.name for node in nodes] == ["n1"]

    def test_null_items_are_treated_as_empty_list(self, admin, server):
        server.always(PDBS, Reply(200, {"items": None, "metadata": {"resourceVersion": "7"}}))
        assert kinds(take(admin)) == recorded() - Counter(PodDisruptionBudget=1000)

    def test_ctrl_c_aborts_snapshot_with_hanging_requests(self, admin, server):
        """As with Ctrl-C, threads that are still waiting for responses are abandoned."""

        class Interrupts:
            def progress(self, what, done, total):
                if what == "pods":
                    raise KeyboardInterrupt

            def warning(self, text): ...

            def note(self, text): ...

        server.hang(PDBS)
        with pytest.raises(KeyboardInterrupt):
            take_snapshot(admin, NOW, observer=Interrupts())

    def test_interrupt_does_not_wait_for_a_request_in_flight(self, admin, server):
        requested = server.hang(PDBS)
        threading.Thread(target=lambda: requested.wait() and interrupt_main(), daemon=True).start()
        with pytest.raises(KeyboardInterrupt):
            take(admin)


class TestNodesThatJoin:
    def pod(self, name: str, node: str, phase: str = "Running") -> dict[str, Any]:
        meta = {"name": name, "namespace": "default", "uid": name}
        return {"metadata": meta, "spec": {"nodeName": node}, "status": {"phase": phase}}

    def node(self, name: str) -> dict[str, Any]:
        return {"metadata": {"name": name, "uid": name}}

    def test_nodes_are_relisted_if_a_pod_is_on_an_unknown_node(self, admin, server):
        server.always(PODS, items("Pod", self.pod("a", "n1"), self.pod("b", "n2")))
        server.always(NODES, items("Node", self.node("n1"), self.node("n2")))
        server.plan(NODES, items("Node", self.node("n1")))
        snapshot = take(admin)
        assert [obj.name for obj in snapshot.objects if isinstance(obj, Node)] == ["n1", "n2"]
        assert [(note.code, "n2" in note.text) for note in snapshot.header.notes] == [("nodes-listed-again", True)]

    def test_pods_on_deleted_nodes_are_noted(self, admin, server):
        server.always(PODS, items("Pod", self.pod("a", "n1"), self.pod("b", "n2")))
        server.always(NODES, items("Node", self.node("n1")))
        snapshot = take(admin)
        assert [note.code for note in snapshot.header.notes] == ["nodes-gone"]
        assert len(server.paths(NODES)) == 2

    def test_finished_pod_on_unknown_node_causes_no_relist(self, admin, server):
        server.always(PODS, items("Pod", self.pod("a", "gone", "Succeeded")))
        server.always(NODES, items("Node", self.node("n1")))
        assert take(admin).header.notes == ()
        assert len(server.paths(NODES)) == 1


def test_kinds_are_listed_concurrently(admin, server):
    together = threading.Barrier(3)

    def hook(seen):
        if seen.path in (PODS, NODES, "/api/v1/services") and "continue" not in seen.query:
            together.wait()

    server.hook = hook
    assert kinds(take(admin, workers=4)) == recorded()


def test_importing_the_package_does_not_import_kubernetes_client():
    import subprocess
    import sys

    code = "import sys, kschedctl.live; sys.exit('kubernetes' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[3]).returncode == 0
