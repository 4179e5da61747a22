"""Human-readable descriptions of selectors."""

import pytest

from kschedctl.control_plane.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.objects.selectors import EVERYTHING, NOTHING, Requirement, Selector

WEB = Requirement("app", "In", ("web",))
REVISION = Requirement("pod-template-hash", "In", ("new7",))
TIERS = Requirement("tier", "In", ("a", "b"))
NO_CANARY = Requirement("track", "NotIn", ("canary",))


@pytest.mark.parametrize(
    ("selector", "text"),
    [
        pytest.param(NOTHING, "no pods (no selector)", id="none"),
        pytest.param(EVERYTHING, "all pods", id="empty"),
        pytest.param(Selector((WEB, TIERS)), "app=web,tier in (a,b)", id="as kubectl"),
        pytest.param(Selector((NO_CANARY, NO_CANARY)), "track!=canary", id="the only one twice"),
        pytest.param(Selector((WEB, REVISION, REVISION)), "app=web,pod-template-hash=new7", id="merged label key"),
        pytest.param(Selector((WEB, Requirement("app", "In", ("api",)))), "app=web,app=api", id="a contradiction"),
    ],
)
def test_selector_is_formatted_like_kubectl_without_duplicates(selector, text):
    assert selector_text(selector) == text
