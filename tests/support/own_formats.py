"""Builders for kschedctl's own files."""

VERSION = {"apiVersion": "kschedctl.dev/v1alpha1", "metadata": {"name": "test"}}


def scenario(expectations, **fields):
    return VERSION | {"kind": "Scenario", "expectations": expectations} | fields


def catalogue(like, name="same", **fields):
    return VERSION | {
        "kind": "Catalogue",
        "shapes": [{"name": name, "like": like, "pricePerHour": 1} | fields],
    }


def caveats(report):
    """The codes of the caveats that are more than notes."""
    return [caveat["code"] for caveat in report["cluster"]["caveats"] if caveat["weight"] != "note"]
