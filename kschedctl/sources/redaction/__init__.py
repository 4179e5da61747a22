"""Replace the names in a snapshot without changing scheduling decisions.

Equal names get equal replacements, in the same sort order. Derived names, such as StatefulSet pods and their PVCs,
stay derived. Zones, images and volume handles are replaced part by part to preserve their structure.

`field_policy.KEPT` lists the fields that are kept. Every string in a field that no table lists is replaced.
"""

from kschedctl.sources.redaction.redact import redact_names

__all__ = ["redact_names"]
