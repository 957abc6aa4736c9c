"""Is every message there that was promised, and none that was not?"""
