"""Node autoscalers: instance types, the algorithms of Karpenter and Cluster Autoscaler, and their results."""
