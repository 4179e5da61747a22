"""A pod without a controller does not inherit the cached admission result of a different pod."""

from tests.support.builders import node, pod


def test_sidecar_caveat_names_only_the_bare_pod_labeled_for_injection(ask):
    pods = [pod("plain"), pod("meshed", labels={"sidecar.istio.io/inject": "true"})]
    _, report = ask("simulate -c cluster.json -f pods.json", cluster=[node("a")], pods=pods)
    (message,) = [c["message"] for c in report["cluster"]["caveats"] if "istio-proxy" in c["message"]]
    assert "meshed" in message
    assert "plain" not in message
