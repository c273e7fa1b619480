"""Two clients that find the same stale lock can both acquire it."""

import os
import time
import uuid

import boto3
import botocore.exceptions
from git_remote_s3.remote import S3Remote

TTL = 5
os.environ.update(AWS_ENDPOINT_URL="http://" + os.environ.get("SERVER", "127.0.0.1:5000"), AWS_DEFAULT_REGION="us-east-1",
                  AWS_ACCESS_KEY_ID=os.environ.get("SERVER_USER") or "test", AWS_SECRET_ACCESS_KEY=os.environ.get("SERVER_PASSWORD") or "test",
                  GIT_REMOTE_S3_LOCK_TTL_SECONDS=str(TTL))
bucket = uuid.uuid4().hex
boto3.client("s3").create_bucket(Bucket=bucket)


def take(remote, ref):
    """Returns the key of the lock, or None if it is held."""
    try:
        return remote.acquire_lock(ref)
    except botocore.exceptions.ClientError as e:
        if e.response["ResponseMetadata"]["HTTPStatusCode"] != 412:
            raise


def holders(ref, overlap):
    a, b, c = (S3Remote("s3", None, bucket, "repo") for _ in range(3))
    assert take(a, ref)  # and A crashes
    time.sleep(TTL + 1)
    keys = []

    def c_takes_over(**_):
        keys.append(take(c, ref))

    if overlap:  # between B's HEAD and its DELETE
        b.s3.meta.events.register("before-send.s3.DeleteObject", c_takes_over)
    else:
        c_takes_over()
    began = time.monotonic()
    keys.append(take(b, ref))
    assert time.monotonic() - began < TTL - 2, "C's lock may have gone stale"
    return sum(key is not None for key in keys)


control, overlapping = holders("control", False), holders("main", True)
if (control, overlapping) == (1, 2):
    print("control: C took over a stale lock, and B was refused")
    print("reproduced: C took over a stale lock between B's HEAD and DELETE, and both acquired")
else:
    print(f"not reproduced: {control} holders in the control, and {overlapping} with the overlap")
