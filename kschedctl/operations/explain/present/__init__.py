"""What `explain` says before it turns to one imagined pod: where pods run, and how many replicas fit."""
