"""Causes that lie in a node agent: a DaemonSet that gives nodes a resource, a label or a driver.

For example, kube-scheduler reports only "Insufficient nvidia.com/gpu". `node_agents` finds that the device plugin does
not tolerate the taint of the GPU nodes.
"""
