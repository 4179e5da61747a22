"""The CEL functions and cost limits that device selectors and admission policies share."""
