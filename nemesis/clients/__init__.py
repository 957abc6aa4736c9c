"""Steps that change the load: deployments of consumers, and idle producers."""
