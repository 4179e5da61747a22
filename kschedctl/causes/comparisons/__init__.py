"""Both sides of what rejects a pod. Each module compares one topic, and `closest` chooses the node or pool."""
