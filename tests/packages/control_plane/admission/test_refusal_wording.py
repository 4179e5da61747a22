"""The words of a refusal name its rule and its amounts, whether it is simulated or recorded."""

import pytest

from kschedctl.control_plane.admission.refusal_wording import refusal_wording

_FACTS_BY_MESSAGE = {
    "maximum cpu usage per Container is 500m, but limit is 2": ["cpu limit of 2", "at most 500m"],
    "minimum memory usage per Pod is 1Gi.  No request is specified": ["no memory request", "at least 1Gi"],
    "cpu max limit to request ratio per Container is 2, but provided ratio is 4.000000": ["4 times", "ratio of 2"],
    'violates PodSecurity "baseline:latest": host namespaces (hostPID=true)': ["baseline", "namespace shop"],
    "no PriorityClass with name high was found": ["PriorityClass high", "does not exist"],
    'error looking up service account shop/ci: serviceaccount "ci" not found': ["ServiceAccount shop/ci"],
    'failed calling webhook "a.example": Post "https://hook.system.svc:443/": EOF': ["webhook a.example"],
    'admission webhook "a.example" denied the request: no PriorityClass with name x': ["webhook a.example"],
    "ValidatingAdmissionPolicy 'owner' with binding 'all' denied request: Set an owner": ["Set an owner"],
}


@pytest.mark.parametrize(("message", "facts"), _FACTS_BY_MESSAGE.items())
def test_reason_has_the_facts_and_fits_a_headline(message, facts):
    wording = refusal_wording(f'Error creating: pods "web-1" is forbidden: {message}', "shop")
    assert [fact for fact in facts if fact not in wording.reason] == []
    assert len(wording.reason) <= 100
    assert not set(":;(") & set(wording.reason)
    assert wording.advice


@pytest.mark.parametrize("message", _FACTS_BY_MESSAGE)
def test_message_that_is_cut_off_still_has_a_reason(message):
    assert all(refusal_wording(message[:length], "shop").reason for length in range(len(message)))


def test_unknown_message_is_quoted():
    assert refusal_wording("unable to validate", "shop").evidence == ("It says: unable to validate.",)


@pytest.mark.parametrize(
    ("error", "quoted"),
    [
        ('Post "https://hook.system.svc:443/?timeout=5s": EOF', "EOF"),
        (r'an error on the server ("Error: \"/apis/a\": not found") has prevented it', "an error on the server ("),
    ],
)
def test_error_of_a_webhook_is_quoted_from_its_start(error, quoted):
    wording = refusal_wording(f'failed calling webhook "a.example": failed to call webhook: {error}', "shop")

    assert wording.evidence[0].startswith(f"It failed calling the webhook: {quoted}")
