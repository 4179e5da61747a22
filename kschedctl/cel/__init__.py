"""The CEL functions, compile checks and cost limits of device selectors, admission policies and CRDs."""
