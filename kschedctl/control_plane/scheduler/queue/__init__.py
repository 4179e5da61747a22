"""kube-scheduler's main loop and scheduling queue, driven by a simulated clock."""
