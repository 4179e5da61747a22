"""The API server's estimate for a device selector. Each cost is that of k8s.io/dynamic-resource-allocation v0.37.4."""

import pytest

from kschedctl.cel.budget import COST_LIMIT
from kschedctl.cel.selector_costs import max_selector_cost
from tests.support import cli
from tests.support import manifests as m

GPU = 'device.attributes["gpu.example.com"]'
MEMORY = 'device.capacity["gpu.example.com"].memory'
COSTS = [
    ('device.driver == "gpu.example.com"', 4),
    (f'{GPU}.model in ["a100", "h100"] && !has({GPU}.mig)', 20),
    (f'{GPU}.?model.orValue("") == "a100"', 6),
    (f"{GPU}.?cores.optMap(cores, cores > -1.5e-3).orValue(false)", 24),
    (rf'{GPU}["model"].lowerAscii().matches("^[ah]100\\d$")', 32),
    (rf'{GPU}.model.replace("-", "__").contains(device.driver + r"\d")', 117),
    (f'string({GPU}.cores).startsWith("1") || "mig" in {GPU}', 16),
    (f'{GPU}.modes.split(",").exists(mode, mode == "mig")', 402),
    (f'{MEMORY}.compareTo(quantity("40Gi")) >= 0', 7),
    (f'{MEMORY} == quantity("40Gi")', 6),
    (f'{GPU}.version.isGreaterThan(semver("1.2.3"))', 6),
    (f'cel.bind(gpu, {GPU}, (gpu.mig ? gpu.profile : gpu.model).contains("40gb"))', 24),
    (f'{GPU}.filter(name, name.endsWith("Id")).map(name, name + "s").size() == 1', 1051),
    (f"{GPU}.all(a, {GPU}.all(b, {GPU}.exists_one(c, a != c)))", 270564),
    (f'{{"a100": "ampere"}}[{GPU}.model].find("a+") != ""', 36),
    (f'sets.equivalent(["b", "a"].sort(), [{GPU}.model].reverse())', 65),
    ("lists.range(40).slice(0, 8).sum() > 1", 79),
]
TOO_COSTLY = [
    f'{GPU}.?model.orValue("").matches("^a100")',
    f'{GPU}.modes.split(",").exists(mode, mode.contains("mig"))',
    'device.attributes.gpu.model.lowerAscii() == "a100"',
    "string(40) != string(80)",
    f'{MEMORY} != quantity("1Gi")',
    f"lists.range({GPU}.cores).size() > 1",
    "lists.range(800).distinct().size() > 1",
    "lists.range(500).all(x, lists.range(500).all(y, x + y >= 0))",
    f"{GPU}.all(a, {GPU}.all(b, {GPU}.all(c, {GPU}.all(d, a != d))))",
    '["a", "b"].join(",") == device.driver',
]


@pytest.mark.parametrize(("expression", "cost"), COSTS)
def test_estimate_is_that_of_the_api_server(expression, cost):
    assert max_selector_cost(expression) == cost


@pytest.mark.parametrize("expression", TOO_COSTLY)
def test_unknown_size_or_deep_loop_exceeds_the_limit(expression):
    assert max_selector_cost(expression) > COST_LIMIT


def test_long_chain_of_alternatives_is_estimated():
    assert max_selector_cost("||".join(["device.driver=='a'"] * 2000)) == 3 * 2000


def device_class(expression):
    selectors = [{"cel": {"expression": expression}}]
    return m.manifest("resource.k8s.io/v1", "DeviceClass", "gpu", spec={"selectors": selectors})


def claim_template(expression):
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu", **device_class(expression)["spec"]}}
    spec = {"spec": {"devices": {"requests": [request]}}}
    return m.manifest("resource.k8s.io/v1", "ResourceClaimTemplate", "gpu", m.NAMESPACE, spec=spec)


def refusals(cluster, manifest):
    release = [manifest, m.deployment("web", 1, m.pod_spec(100))]
    findings = cli.ask_json("gate --no-fixes", [m.node("a1"), *cluster], release).report["findings"]
    return [(each["weight"], "cost limit" in each["message"]) for each in findings if each["code"] == "apply-rejected"]


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("build", [device_class, claim_template])
def test_only_a_new_selector_that_is_too_costly_is_doubted(build):
    costly, cheap = build(TOO_COSTLY[0]), build(f'has({GPU}.model) && {GPU}.model.matches("^a100")')
    stored = costly | {"metadata": costly["metadata"] | {"uid": "1", "resourceVersion": "1"}}

    assert refusals([], costly) == [("unknown", True)]
    assert refusals([], cheap) == []
    assert refusals([stored], costly) == []
