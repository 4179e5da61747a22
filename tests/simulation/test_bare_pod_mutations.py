"""A pod without a controller does not inherit the cached admission result of a different pod."""

from builders import node, pod


def test_injected_pod_is_noticed_after_an_unchanged_pod_with_the_same_spec(ask):
    pods = [pod("plain"), pod("meshed", labels={"sidecar.istio.io/inject": "true"})]
    _, report = ask("simulate -c cluster.json -f pods.json", cluster=[node("a")], pods=pods)
    (message,) = [c["message"] for c in report["cluster"]["caveats"] if "istio-proxy" in c["message"]]
    assert "meshed" in message
    assert "plain" not in message
