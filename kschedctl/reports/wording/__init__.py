"""The words that several kinds of report share."""
