"""Ask one question twice: `compare`, and the comparison of two versions of kube-scheduler."""
