"""The admission plugins, in the order of kube-apiserver's AllOrderedPlugins."""

from __future__ import annotations

from kschedctl.apiserver.plugin import AdmissionPlugin

PLUGINS: list[type[AdmissionPlugin]] = []
