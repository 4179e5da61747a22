"""What a node's labels, taints and status say about it."""
