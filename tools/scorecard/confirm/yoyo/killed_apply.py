"""A yoyo apply that is killed leaves its lock row, and later runs fail until somebody runs yoyo break-lock."""

import os
import pathlib
import subprocess
import tempfile
import time

USER, PASSWORD = os.environ.get("SERVER_USER") or "postgres", os.environ.get("SERVER_PASSWORD", "")
URL = f"postgresql://{USER}:{PASSWORD}@{os.environ.get('SERVER', '127.0.0.1:5432')}/postgres"
OPTIONS = ["--batch", "--no-config-file", "--database", URL]
MIGRATION = """
import pathlib, time, yoyo
steps = [yoyo.step(lambda connection: (pathlib.Path({started!r}).touch(), time.sleep(2)))]
"""


def next_run(name, kill):
    """Runs a slow migration, perhaps kills it, and returns the result of the next yoyo apply."""
    with tempfile.TemporaryDirectory() as folder:
        started = pathlib.Path(folder, "started")
        pathlib.Path(folder, f"{name}-{os.getpid()}.py").write_text(MIGRATION.format(started=str(started)))
        first = subprocess.Popen(["yoyo", "apply", *OPTIONS, folder])
        while not started.exists():
            assert first.poll() is None, "the migration did not start"
            time.sleep(0.05)
        if kill:
            first.kill()
        first.wait()
        return subprocess.run(["yoyo", "apply", *OPTIONS, folder], capture_output=True, text=True)


control, killed = next_run("control", False), next_run("killed", True)
subprocess.run(["yoyo", "break-lock", *OPTIONS], check=True)
if control.returncode == 0 and killed.returncode != 0 and "has locked this database" in killed.stderr:
    print("control: after a run that ended by itself, the next one succeeded")
    print("reproduced: after a run was killed, the next one waited for the dead process's lock, and failed with the advice to run yoyo break-lock")
else:
    print(f"not reproduced: the next run exited with {control.returncode} in the control, and {killed.returncode} after the kill")
