"""The ports of real programs: the API server, the controllers, the scheduler, the node autoscalers and Kueue."""
