"""Builders for the recommendations of VPAs and KRR."""

from tests.support import manifests as m


def vpa(name, cpu, memory="128Mi", **bounds):
    """Return a VPA in mode Off for a Deployment."""
    spec = {
        "targetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
        "updatePolicy": {"updateMode": "Off"},
    }
    entry = {"containerName": "main", "target": {"cpu": cpu, "memory": memory}, **bounds}
    status = {"recommendation": {"containerRecommendations": [entry]}}
    return m.manifest("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", name, m.NAMESPACE, spec=spec, status=status)


def scan(name, cpu, memory=2.0**27, cpu_limit="?", **fields):
    """Return an entry of KRR's `scans`. `fields` are those of its object."""
    target = {"cluster": None, "namespace": m.NAMESPACE, "kind": "Deployment", "name": name, "container": "main"}
    recommended = {
        "requests": {"cpu": {"value": cpu, "severity": "OK"}, "memory": {"value": memory, "severity": "OK"}},
        "limits": {"cpu": cpu_limit, "memory": "?"},
        "info": {"cpu": None, "memory": None},
    }
    return {"object": target | fields, "recommended": recommended}


def open_findings(report):
    """Return the ids of the blockers and unknowns."""
    return sorted({finding["code"] for finding in report["findings"] if finding["weight"] != "note"})
