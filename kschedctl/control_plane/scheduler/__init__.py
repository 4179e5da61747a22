"""The port of kube-scheduler: its cache, framework, plugins, scheduling cycle and queue."""
