"""What every default screen must have, whatever its words."""

import re

from kschedctl.diagnosis.findings.finding import Prominence
from kschedctl.diagnosis.findings.registry import prominence_of

COLUMNS = 80
DELETES = re.compile(r"kubectl (delete|replace|rollout (restart|undo)|drain(?!.*--dry-run)) |/eviction|NoExecute$")
"""The commands that only a tested step may have."""


def assert_fits(text):
    """A plain yes takes at most 24 rows. Any other screen may take 40, with its first step in the first 24."""

    def rows(part):
        return sum(max(len(line) - 1, 0) // COLUMNS + 1 for line in part.splitlines())

    assert rows(text) <= (24 if text.startswith("✓") else 40), text
    before, step, _ = text.partition("\n  Next step")
    assert not step or rows(before) < 24, text


def says(text, clause):
    """Return whether a screen has a clause's words in order. It may shorten node names and qualify other names."""
    shown_words = iter(_words(text))
    return bool(clause) and all(word in shown_words for word in _words(clause))


def _words(text):
    """Leave out node names, and the pronouns that a headline about several pods puts in the plural."""
    return re.findall("[a-z]+", re.sub(r"\bip-10\S+|\bits?\b", "", text.lower()))


def hidden_obstacles(report, screen):
    """Yield the blockers, losses and refusals of a JSON report that its screen neither names nor counts."""
    text = " ".join(screen.split())
    counts_causes = re.search(r"\d+ more (cause|workload|risk)|same cause affects [^.]* and \d+ more", text)
    for item in report.get("items", [report]):
        for entry in item.get("blocked", ()):
            if not (entry["workload"]["name"] in text or says(text, entry["cause"]["reason"]) or counts_causes):
                yield entry["cause"]["text"]
        for finding in item.get("findings", ()):
            is_shown = says(text, finding["reason"] or finding["message"])
            if finding["weight"] == "blocker" and not finding["accepted"]:
                # One without a reason of its own only sums up the simulated result.
                if finding["reason"] and not (is_shown or counts_causes):
                    yield finding["message"]
            elif prominence_of(finding["code"]) is Prominence.ALWAYS and not is_shown:
                yield finding["message"]
        scale_up = (item.get("cluster") or {}).get("scaleUp")
        for group in scale_up["noNode"] if scale_up and item["verdict"] == "no" else ():
            for reason in group["reasons"]:
                if not (says(text, " ".join(reason["message"].split()[:8])) or "more autoscaler result" in text):
                    yield reason["message"]
