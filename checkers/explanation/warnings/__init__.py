"""The warnings that limit a result, such as a busy machine or a step that the lab took for an operator."""
