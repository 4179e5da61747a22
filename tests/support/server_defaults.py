"""The fields that the API server adds to every pod spec, and that manifests usually omit."""

_POD_DEFAULTS = {
    "dnsPolicy": "ClusterFirst",
    "restartPolicy": "Always",
    "schedulerName": "default-scheduler",
    "securityContext": {},
    "terminationGracePeriodSeconds": 30,
}


def with_server_defaults(obj):
    """Return a pod or a workload as a real cluster has it. Other objects stay as they are."""
    return _with_pod_spec(obj, lambda spec: _POD_DEFAULTS | spec)


def without_server_defaults(obj):
    return _with_pod_spec(obj, lambda spec: dict(item for item in spec.items() if item not in _POD_DEFAULTS.items()))


def _with_pod_spec(obj, edit):
    if "containers" in obj:
        return edit(obj)
    return obj | {key: _with_pod_spec(obj[key], edit) for key in ("spec", "template", "jobTemplate") if obj.get(key)}
