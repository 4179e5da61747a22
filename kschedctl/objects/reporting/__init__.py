"""The values in which every layer tells a report what it has found."""
