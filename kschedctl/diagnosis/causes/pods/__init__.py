"""Causes and candidate fixes that involve other pods: affinity, spread, host ports, priorities and pod groups.

For example, kube-scheduler reports only that no node matches a pod's affinity. `awaited_pods` finds that the rule is
right, and that the cache pods which it selects are pending themselves. `diagnosis/registry.py` lists such detectors.
Each `*_fixes` module proposes untested changes, which `kschedctl.diagnosis.advice` then simulates.
"""
