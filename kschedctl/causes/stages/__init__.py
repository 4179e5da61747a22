"""The causes at every stage other than the scheduler's filters."""
