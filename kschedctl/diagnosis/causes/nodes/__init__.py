"""Causes and candidate fixes that concern existing nodes: labels, taints, cordons and faults.

For example, kube-scheduler reports only that nodes are unschedulable, and `cordons` finds out why they are cordoned.
`diagnosis/registry.py` lists such detectors. Each `*_fixes` module proposes untested changes, which `advice`
then simulates.

A pod's "own nodes" are the nodes that the pod is meant for. "The question" is what the user asks to simulate, such as
a drain, and "the input" is the cluster before that change.
"""
