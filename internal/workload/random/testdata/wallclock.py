"""A program that knows nothing of clock faults. It grants every acquire, and then writes the offset of
its wall clock to the file $REPORTS/CLIENT.

The argument is the host's wall clock minus its monotonic clock, in nanoseconds. A second argument is
reported as wall_ns.
"""
import json
import os
import sys
import time

for line in sys.stdin:
    request = json.loads(line)
    response = {"type": "ok", "id": request["id"], "protocol": 1}
    if request["type"] == "cancel":
        continue
    if request["type"] == "describe" and len(sys.argv) > 2:
        response["wall_ns"] = time.time_ns() if sys.argv[2] == "now" else int(sys.argv[2])
    if request["type"] == "init":
        path = os.path.join(os.environ["REPORTS"], str(request.get("client", 0)))
    if request["type"] == "acquire":
        hours = round((time.time_ns() - time.monotonic_ns() - int(sys.argv[1])) / 3600e9)
        with open("/proc/self/status") as status:
            clock = "host" if "TracerPid:\t0" in status.read() else "fake"
        with open(path, "a") as report:
            print(f"{clock}{hours:+}h", file=report)
    print(json.dumps(response), flush=True)
