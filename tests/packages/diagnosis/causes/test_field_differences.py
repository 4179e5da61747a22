"""Labels are the user's own text, so no rule about API fields applies to their keys or values."""

import pytest

from kschedctl.diagnosis.causes.suspects.field_differences import field_differences


@pytest.mark.parametrize("field", ["nodeSelector", "labels", "matchLabels"])
@pytest.mark.parametrize(
    ("key", "old", "new"),
    [("kind", "web", "db"), ("status", "on", "off"), ("driver", "1.1", "1.10"), ("mode", None, "TCP")],
)
def test_every_changed_label_is_a_difference(field, key, old, new):
    before = {field: {"team": "shop"} | ({key: old} if old else {})}
    after = {field: {"team": "shop", key: new}}

    assert list(field_differences(before, after, ("spec",), is_exact=False)) == [(("spec", field, key), old, new)]


def test_noise_of_the_api_server_is_no_difference():
    manifest = {"labels": {"app": "web"}, "requests": {"cpu": "0.5"}}
    live = {"labels": {"app": "web", "pod-template-hash": "5d4f"}, "requests": {"cpu": "500m"}, "protocol": "TCP"}

    assert list(field_differences(live, manifest, ("spec",), is_exact=False)) == []
