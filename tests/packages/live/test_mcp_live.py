"""`kschedctl mcp` on a live cluster."""

import json

from tests.support.builders import node, pod
from tests.support.live.server import TOKENS, items, status
from tests.support.mcp_client import connected


def test_each_call_reads_the_context_of_the_start(server, configure, kubeconfig, tmp_path):
    server.always("/api/v1/nodes", items("Node", node("n1", cpu="1")))
    server.always("/api/v1/pods", items("Pod", pod("web", namespace="shop", cpu="2")))
    with connected(tmp_path, "--kubeconfig", configure(context={"namespace": "shop"})) as assistant:
        assert assistant.call("explain", names=["web"])["verdict"] == "no"

        kubeconfig.write_text(json.dumps(json.loads(kubeconfig.read_text()) | {"current-context": "viewer"}))
        server.always("/api/v1/nodes", items("Node", node("n2", cpu="8")))
        result = assistant.call("explain", names=["web"])
        assert result["answers"][0]["selectedNode"] == "n2"
        assert result["cluster"]["takenAt"]

        server.always("/api/v1/nodes", status(400, "BadRequest", f"got Bearer {TOKENS['admin']}"))
        assert TOKENS["admin"] not in str(assistant.call("check")["errors"])
    requests = {(seen.method, seen.headers["authorization"]) for seen in server.seen}
    assert requests == {("GET", f"Bearer {TOKENS['admin']}")}
