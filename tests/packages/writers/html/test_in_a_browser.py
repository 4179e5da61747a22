"""Test HTML pages in a browser: layout, interaction, accessibility and network isolation."""

from json import dumps, loads
from pathlib import Path

import pytest

from commands import main
from tests.support.builders import node, pod
from tests.support.hostile_inputs import write_hostile_inputs
from tests.support.html.accessibility import accessibility_violations
from tests.support.html.browser import Browser
from tests.support.html.example_commands import ROOT, VERBS, arguments

pytestmark = [
    pytest.mark.needs("chromium", "npm"),
    pytest.mark.slow,
]
EVIL = """</title></script><script>hacked=1</script><img src=x onerror=hacked=1>"' onmouseover='hacked=1' &lt;\u202e"""
PHONE = (390, 844)
DESK = (1280, 800)


@pytest.fixture(scope="module")
def browser():
    started = Browser()
    yield started
    started.close()


@pytest.fixture
def page(tmp_path, capsys, monkeypatch):
    """Return a function that writes a command's HTML page and returns its URL."""
    monkeypatch.chdir(ROOT)

    def written(*command):
        with pytest.raises(SystemExit):
            main.run(command)
        path = tmp_path / "page.html"
        path.write_text(capsys.readouterr().out)
        return path.as_uri()

    return written


def explain(page):
    return page(*arguments("explain"))


@pytest.mark.parametrize("verb", VERBS)
def test_page_is_accessible_offline_and_starts_with_its_summary(browser, page, verb):
    url = page(*arguments(verb))
    for (width, height), scheme in ((PHONE, "dark"), (DESK, "light")):
        browser.show_as(width, height, scheme)
        browser.open(url)
        assert browser.run("document.querySelectorAll('h1').length") >= 1
        assert browser.run("document.documentElement.scrollWidth") <= width
        assert browser.run(
            "[...document.querySelectorAll('.scroll')].every(f => f.scrollHeight <= f.clientHeight + 1)"
        )
        assert accessibility_violations(browser) == []
        assert browser.faults == []
        assert browser.requests == [url]
    assert browser.run("document.querySelector('.summary')?.lastElementChild?.offsetTop ?? 0") < DESK[1] - 40


def test_cell_of_the_risk_matrix_opens_to_its_cause(browser, page):
    browser.show_as(*DESK, "light")
    browser.open(page(*arguments("check")))
    assert browser.run("document.querySelectorAll('.heat tbody tr').length") == 4
    assert browser.run("document.querySelector('.pools').getBoundingClientRect().bottom") < DESK[1]
    is_shown = "document.querySelector('.heat details p').checkVisibility()"
    assert not browser.run(is_shown)
    browser.run("document.querySelector('.heat summary').click()")
    assert browser.run(is_shown)
    assert "tier=frontend" in browser.run("document.querySelector('.heat details').textContent")


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_many_causes_leave_the_fix_and_the_pools_on_the_first_screen(browser, page, tmp_path, command):
    names = [f"ip-10-0-0-{i}.eu-west-1.compute.internal" for i in range(40)]
    pods = [pod(f"p{i}", cpu="1") for i in range(15)]
    for i, unschedulable_pod in enumerate(pods):
        unschedulable_pod["spec"]["nodeSelector"] = {f"label-{i}": "yes"}
    pods.append(pod("fits", cpu="1"))  # pools that do not change get no chart
    (tmp_path / "nodes.json").write_text("\n".join(dumps(node(name, cpu="2")) for name in names))
    (tmp_path / "pods.json").write_text("\n".join(map(dumps, pods)))
    browser.show_as(*DESK, "light")
    browser.open(page(command, "-f", f"{tmp_path}/pods.json", "-c", f"{tmp_path}/nodes.json", "-o", "html"))
    leads = browser.run("[...document.querySelectorAll('.passage b')].map(e => [e.textContent, e.offsetTop])")
    assert next(top for text, top in leads if text.startswith("Next step")) < 600
    assert browser.run("document.querySelector('.pools').getBoundingClientRect().bottom") < DESK[1]
    assert not browser.run("[...document.querySelectorAll('.scroll')].some(e => e.scrollHeight > e.clientHeight + 1)")
    if command == "simulate":  # only it lists nodes, without their suffix
        browser.run("document.querySelector('#filter').focus()")
        browser.type(names[39])
        assert browser.run("document.querySelectorAll('tbody tr:not(.who, [hidden])').length") > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ("explain", "pod.json"),
        ("explain", "-A"),
        ("explain", "pod.json", "--kubernetes-version", "1.35,1.37"),
        ("preempt", "pod.json"),
        ("simulate", "-f", "pod.json", "--drain", "n1", "--timeline"),
        ("simulate", "-f", "pod.json", "--queue", "replay"),
        ("drain", "n1", "--timeline"),
        ("capacity", "pod.json"),
        ("check", "--no-fixes"),  # no patch can address a name with a slash
        ("plan", "pod.json", "--catalogue", "catalogue.json"),
        ("compare", "pod.json", "--to-cluster", "pod.json"),
        ("gate", "scenario.json"),
        ("snapshot", "info", "cluster.json"),
        ("snapshot", "diff", "cluster.json", "pod.json"),
    ],
    ids=" ".join,
)
def test_script_injected_in_object_names_does_not_run(browser, page, tmp_path, monkeypatch, command):
    write_hostile_inputs(tmp_path, EVIL)
    monkeypatch.chdir(tmp_path)
    alone = command[0] in ("gate", "snapshot")
    url = page(*command, "-o", "html", *([] if alone else ["-c", "cluster.json"]))
    browser.open(url)
    assert "<script>hacked=1</script>" in browser.run("document.body.textContent")
    browser.run("document.querySelectorAll('*').forEach((e) => e.dispatchEvent(new MouseEvent('mouseover')))")
    assert browser.run("typeof hacked === 'undefined' && document.images.length === 0")
    assert (browser.faults, browser.requests) == ([], [url])


def test_filter_matches_rows_and_nodes(browser, page):
    browser.open(explain(page))
    browser.run("document.querySelector('#filter').focus()")
    browser.type("gpu-1 taint")
    rows = browser.run("Array.from(document.querySelectorAll('tbody tr:not([hidden])'), (r) => r.textContent)")
    assert rows
    assert all("gpu-1" in row for row in rows)
    assert (
        browser.run("Array.from(document.querySelectorAll('.grid i:not([data-out])'), (i) => i.textContent)")
        == ["gpu-1"] * 2
    )  # one for each pod


def test_filter_matches_tree_branches_and_timeline_rows(browser, page):
    shown = "Array.from(document.querySelectorAll('{}')).filter((e) => !e.hidden).map((e) => e.firstChild.textContent)"
    browser.open(page(*arguments("preempt")))
    assert len(browser.run(shown.format(".tree li"))) == 7
    browser.run("document.querySelector('#filter').focus()")
    browser.type("api-x1 recreated")
    assert len(browser.run(shown.format(".tree li"))) == 3  # The match and its ancestors.
    browser.open(page(*arguments("simulate timeline")))
    browser.run("document.querySelector('#filter').focus()")
    browser.type("preempted by")
    assert browser.run(shown.format(".lane")) == [f"default/batch-{name}2" for name in "abc"]


def test_clicking_a_column_header_sorts_the_table(browser, page):
    browser.open(explain(page))
    column = "Array.from(document.querySelector('table').tBodies[0].rows, (r) => r.cells[1].textContent)"
    assert browser.run(column) == ["392", "129"]
    for order, reported in ((["129", "392"], "ascending"), (["392", "129"], "descending")):
        browser.run("document.querySelectorAll('th button')[1].click()")
        assert browser.run(column) == order
        assert browser.run("document.querySelectorAll('th')[1].getAttribute('aria-sort')") == reported


def test_arrow_keys_navigate_the_node_grid(browser, page):
    browser.open(explain(page))
    reported = "document.querySelector('.told').textContent"
    browser.run("document.querySelector('.grid i').focus()")
    assert browser.run(reported).startswith("worker-5: score 392; eu-1c, ")
    browser.press("ArrowRight")
    assert browser.run(reported).startswith("worker-7: score 129; ")
    browser.press("ArrowRight")
    assert browser.run(reported).startswith("worker-1: Topology spread ")
    browser.press("ArrowUp")
    assert browser.run(reported).startswith("worker-7: ")
    browser.press("ArrowDown")
    browser.press("ArrowDown")
    assert browser.run(reported).startswith("worker-6: ")


def test_arrow_keys_navigate_timeline_rows(browser, page):
    browser.open(page(*arguments("simulate timeline")))
    browser.run("document.querySelector('.lane').focus()")
    reported = "document.querySelector('figure.story .told').textContent"
    assert "unschedulable" in browser.run(reported)
    browser.press("ArrowDown")
    browser.press("ArrowDown")
    browser.press("ArrowDown")
    assert "preempted by default/web-" in browser.run(reported)


def test_url_fragment_focuses_a_node(browser, page):
    browser.open(explain(page) + "#node=gpu-2")
    assert browser.run("document.activeElement.id") == "node=gpu-2"
    assert browser.run("document.querySelector('.told').textContent").startswith("gpu-2: Untolerated taint dedicated")


def test_nodes_can_be_recolored_and_regrouped(browser, page):
    browser.open(explain(page))
    squares = "Array.from(document.querySelector('figure.nodes').querySelectorAll('.grid'), (g) => g.textContent)"
    titles = "Array.from(document.querySelectorAll('figure.nodes')[0].querySelectorAll('.grid'), (g) => g.ariaLabel)"
    before = browser.run(squares)
    choose = """((which, label) => {
      const select = document.querySelectorAll(".controls select")[which];
      select.selectedIndex = Array.from(select.options).findIndex((option) => option.text === label);
      select.dispatchEvent(new Event("change", { bubbles: true }));
    })"""
    browser.run(f"{choose}(0, 'verdict')")
    assert browser.run(titles) == ["selected", "feasible", "rejected"]
    browser.run(f"{choose}(0, 'free cpu')")
    assert browser.run("document.querySelector('.grid i').className") == "s2"  # 1.5 of 8
    assert browser.run("document.querySelector('.grid i').textContent") == "worker-5"
    browser.run(f"{choose}(1, 'zone')")
    assert browser.run(titles) == ["eu-1a", "eu-1b", "eu-1c"]
    assert accessibility_violations(browser) == []
    browser.run("document.querySelectorAll('.grid')[1].querySelector('[tabindex=\"0\"]').focus()")
    browser.press("ArrowRight")
    assert browser.run("document.querySelector('.told').textContent").startswith(
        browser.run("document.activeElement.textContent")
    )
    browser.run(f"{choose}(0, 'main reason')")
    browser.run(f"{choose}(1, 'color')")
    assert browser.run(squares) == before


def test_save_button_downloads_the_json_report(browser, page, capsys):
    browser.open(explain(page))
    browser.run("URL.createObjectURL = (blob) => { saved = blob; return '#'; }")
    browser.run("document.querySelector('#save').click()")
    with pytest.raises(SystemExit):
        main.run((*arguments("explain")[:-1], "json"))
    assert loads(browser.run("saved.text()")) == loads(capsys.readouterr().out)


def browser_work(browser):
    """Return the page's number of layouts, and how often its busiest script block ran."""
    metrics = {metric["name"]: metric["value"] for metric in browser.ask("Performance.getMetrics")["metrics"]}
    scripts = browser.ask("Profiler.takePreciseCoverage")["result"]
    functions = [function for script in scripts for function in script["functions"]]
    return metrics["LayoutCount"], max(block["count"] for function in functions for block in function["ranges"])


def test_page_with_5000_nodes_renders_and_filters_in_linear_work(browser, tmp_path, page):
    cluster = tmp_path / "cluster.json"
    manifest = Path("fixtures/quickstart/pod.yaml")
    cluster.write_text(dumps({"kind": "List", "apiVersion": "v1", "items": [node(f"n{i}") for i in range(5000)]}))
    browser.ask("Performance.enable")
    browser.ask("Profiler.enable")
    browser.ask("Profiler.startPreciseCoverage", callCount=True, detailed=True)
    browser.open(page("explain", str(manifest), "-c", str(cluster), "-o", "html"))
    assert browser.run("document.querySelectorAll('.grid i').length") == 5000
    browser.run(
        """(() => {
          const filter = document.querySelector("#filter");
          filter.value = "n4999";
          filter.dispatchEvent(new Event("input"));
          document.body.offsetHeight;
        })()"""
    )
    layouts, repetitions = browser_work(browser)
    browser.ask("Profiler.disable")
    browser.ask("Performance.disable")
    assert browser.run("document.querySelectorAll('.grid i:not([data-out])').length") == 1
    # A page is slow if it lays out once per node, loops over pairs of nodes, or has too many elements.
    assert 0 < layouts < 2500
    assert 5000 <= repetitions < 20 * 5000
    assert browser.run("document.querySelectorAll('*').length") < 20 * 5000
