"""The port of Kueue 0.17's admission: queues, flavor assignment, borrowing and classic preemption."""
