"""The control socket of a background cluster: its requests and answers, and its client side.

`lab status` may talk to a cluster that an earlier release has started. So tags and fields keep their names, and a new
field has a default.
"""
