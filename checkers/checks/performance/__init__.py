"""How fast is the cluster, and does it stay as fast and as small as it was?"""
