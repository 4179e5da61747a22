"""What a yes rests on: Kubernetes' own lists of what can stop a pod, and how kschedctl treats each entry."""
