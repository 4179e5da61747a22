"""Compare gates on damaged StatefulSets with the real kube-controller-manager."""
