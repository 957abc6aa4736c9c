"""The tools that download, build and run servers. The machine's own come first; missing ones come from conda-forge."""
