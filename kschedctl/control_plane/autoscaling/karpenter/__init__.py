"""Karpenter's provisioning: which NodeClaims it creates for unschedulable pods, and the nodes they become."""
