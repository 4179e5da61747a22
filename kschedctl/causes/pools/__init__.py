"""Node pools and autoscalers: their causes and candidate fixes."""
