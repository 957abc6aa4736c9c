"""A PostgreSQL of a test's own, on a free port of localhost."""

import contextlib
import os
import pwd
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
from pathlib import Path

import pytest

from lab.hosts.kernel.netns import in_user_namespace


def programs_folder():
    """Return where the server's programs are: on PATH, as from conda-forge, or in Debian's place."""
    found = [*filter(None, [shutil.which("initdb")]), *sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))]
    if not found or in_user_namespace():  # where the only user is root, whom PostgreSQL refuses
        (pytest.fail if os.environ.get("CI") and not found else pytest.skip)("this machine cannot run PostgreSQL")
    return Path(found[0]).resolve().parent


@contextlib.contextmanager
def running_postgres():
    """Yield the variables by which libpq finds the server, and PATH with its psql."""
    programs = programs_folder()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        owner = pwd.getpwnam("nobody") if os.geteuid() == 0 else None
        user = {"cwd": folder} | ({"user": owner.pw_uid, "group": owner.pw_gid} if owner else {})
        if owner:
            os.chown(folder, owner.pw_uid, owner.pw_gid)
        initdb = [programs / "initdb", "--no-sync", "--no-locale", "-E", "UTF8", "-A", "trust", "-U", "shop", "data"]
        subprocess.run(initdb, capture_output=True, check=True, **user)
        command = [programs / "postgres", "-D", "data", "-F", "-h", "127.0.0.1", "-p", str(port), "-k", folder]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, **user) as server:
            try:
                assert any("ready to accept connections" in line for line in server.stderr)
                threading.Thread(target=server.stderr.read, daemon=True).start()  # a full pipe would stop it
                yield {
                    "PGHOST": "localhost",
                    "PGPORT": str(port),
                    "PGUSER": "shop",
                    "PGDATABASE": "postgres",
                    "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
                }
            finally:
                server.send_signal(signal.SIGQUIT)
