"""Read the settings that are not simulated from Kueue's configuration, if the input has it. No snapshot does."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

import msgspec
import yaml

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.selectors import lenient_selector


def parse_configuration(text: str) -> Field:
    """Return the configuration in the text of a ConfigMap. It is unset if the text is no YAML."""
    with suppress(yaml.YAMLError, ValueError, RecursionError):
        return Field("", yaml.safe_load(text))
    return Field("", None)


def manages_namespace(configuration: Field, labels: Mapping[str, str]) -> bool:
    """Return whether `managedJobsNamespaceSelector` selects a namespace. A malformed one is taken to."""
    with suppress(msgspec.ValidationError):
        selector = msgspec.convert(configuration["managedJobsNamespaceSelector"].mapping, LabelSelector)
        return lenient_selector(selector).matches(labels)
    return True


def further_charges(configuration: Field, workload: WorkloadInfo) -> Iterator[str]:
    """Yield the settings that charge a Workload for something other than its requests."""
    requested = {name for pod_set in workload.pod_sets for name, amount in pod_set.requests.items() if amount}
    for rule in configuration.at("resources.transformations").items:
        if rule["input"].text in requested:
            yield f"the transformation of {rule['input'].text}"
    has_claims = any(pod_set.template.spec.resource_claims for pod_set in workload.source.spec.pod_sets)
    if has_claims and configuration.at("resources.deviceClassMappings").items:
        yield "the quota for devices"


def blocks_admission(configuration: Field) -> bool:
    """Follow `blockForPodsReady`. Only v1beta1 has a switch for the feature, and there blocking is the default."""
    settings = configuration["waitForPodsReady"]
    if _is_v1beta1(configuration):
        return settings["enable"].is_true and not settings["blockAdmission"].is_false
    return settings["blockAdmission"].is_true


def shares_fairly(configuration: Field) -> bool:
    """Follow `fairsharing.Enabled`."""
    settings = configuration["fairSharing"]
    return settings["enable"].is_true if _is_v1beta1(configuration) else settings.is_set


def has_elastic_jobs(configuration: Field) -> bool:
    """Return whether the feature gate for elastic jobs is switched on."""
    return configuration["featureGates"]["ElasticJobsViaWorkloadSlices"].is_true


def _is_v1beta1(configuration: Field) -> bool:
    return configuration["apiVersion"].text.endswith("/v1beta1")
