"""What the scheduler shows at the moment when it rejects a pod, before the cluster changes again."""
