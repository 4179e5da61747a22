"""Choose the cause of each blocked workload from what the topics offer. `registry.py` lists their detectors."""
