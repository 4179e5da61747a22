"""The step that every fix is made of, and what the topics need to propose one."""
