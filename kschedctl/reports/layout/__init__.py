"""The parts of a document that every writer can draw: tables, charts and the diagnostic. They know no report."""
