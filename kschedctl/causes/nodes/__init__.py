"""Causes and candidate fixes that concern existing nodes: labels, taints, cordons, faults and node agents.

For example, kube-scheduler reports only "Insufficient nvidia.com/gpu". `node_agents` finds that the device plugin does
not tolerate the taint of the GPU nodes. `causes/registry.py` lists such detectors. Each `*_fixes` module proposes
untested changes, which `kschedctl.advice` then simulates.

A pod's "own nodes" are the nodes that the pod is meant for. "The question" is what the user asks to simulate, such as
a drain, and "the input" is the cluster before that change.
"""
