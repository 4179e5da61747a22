"""Redirects, and lists that fail after their first page."""

import pytest

from kschedctl.errors import ClusterError
from kschedctl.live import take_snapshot
from tests.support.live.server import NOW, PDBS, PODS, TOKENS, Reply, running, status

FIRST_PAGE = Reply(200, {"items": [], "metadata": {"continue": "next"}})


def redirect(location, code=307):
    return Reply(code, b"", {"Location": location})


@pytest.mark.parametrize("code", [301, 302, 303, 307, 308])
@pytest.mark.parametrize("location", ["/version", "{}/version"])
def test_redirect_on_the_same_server_is_followed(admin, server, code, location):
    server.plan("/old", redirect(location.format(server.url), code))

    assert admin.get("/old", {}, 5).status == 200
    assert server.seen[-1].headers["authorization"] == f"Bearer {TOKENS['admin']}"


def test_redirect_to_another_server_is_named_and_not_followed(admin, server):
    with running() as other:
        for address in (other.url, server.url.replace("https", "http"), server.url.replace("127.0.0.1", "localhost")):
            server.plan("/version", redirect(f"{address}/login?state=zq7Mark"))
            with pytest.raises(ClusterError, match=f"307.* {address}/login$"):
                admin.get("/version", {}, 5)
        assert (len(server.seen), other.seen) == (3, [])


@pytest.mark.parametrize("location", ["/version", "https://[", "https://127.0.0.1:port/"])
def test_endless_or_invalid_redirect_is_an_error(admin, server, location):
    server.always("/version", redirect(location))
    with pytest.raises(ClusterError, match="redirect"):
        admin.get("/version", {}, 5)


def test_dry_run_is_never_redirected(admin, server):
    server.plan(PODS, redirect(PODS))
    with pytest.raises(ClusterError, match="redirect"):
        admin.dry_run("POST", PODS, b"{}", 5)
    assert len(server.seen) == 1


def test_redirected_request_for_names_still_asks_for_a_table(admin, server):
    server.plan("/old", redirect("/version"))
    admin.get("/old", {"includeObject": "None"}, 5)
    assert "as=Table" in server.seen[-1].headers["accept"]


@pytest.mark.parametrize("path", [PODS, PDBS, "/api/v1/events"])
@pytest.mark.parametrize("code", [403, 404, 503])
def test_list_that_fails_on_a_later_page_is_an_error(admin, server, path, code):
    server.plan(path, FIRST_PAGE)
    server.always(path, status(code, "Failure", "no"))
    with pytest.raises(ClusterError, match=f"{path} .*{code}.*incomplete"):
        take_snapshot(admin, NOW)
