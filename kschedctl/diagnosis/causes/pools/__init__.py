"""Causes and candidate fixes that concern new nodes: node pools and their autoscalers.

With an autoscaler, "Insufficient cpu" is only a symptom. The cause is whatever keeps a new node from coming, such as a
NodePool at its limit (`scale_up`), a cloud quota (`failed_launches`) or a crashed autoscaler (`autoscalers`).
`new_node_fixes` proposes nodes to add by hand, outside the zones and pools that `lost_groups` excludes.

A "pool" is a Karpenter NodePool or a node group. A pod's "own" pools are the pools that the pod is meant for.
"""
