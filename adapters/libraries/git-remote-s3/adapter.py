"""The lock that git-remote-s3 takes on a ref: an object in S3 with a fixed lease."""
import lockproof

import math
import os

import botocore.exceptions
from git_remote_s3.remote import S3Remote


class GitRemoteS3(lockproof.Adapter):
    name = "git-remote-s3"
    lease = "fixed"
    many_clients = False  # the library reads its settings from the environment

    def connect(self):
        os.environ.update(AWS_ENDPOINT_URL="http://" + self.env.address, AWS_DEFAULT_REGION="us-east-1",
                          AWS_ACCESS_KEY_ID=self.env.user, AWS_SECRET_ACCESS_KEY=self.env.password,
                          GIT_REMOTE_S3_LOCK_TTL_SECONDS=str(math.ceil(self.env.ttl) + 1))  # S3 rounds an object's time down
        self.remote = S3Remote("s3", None, self.env.namespace, "repo")

    def try_acquire(self, call):
        try:
            return self.remote.acquire_lock(call.key)
        except botocore.exceptions.ClientError as e:
            if e.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 412):
                return None
            raise

    def release(self, key):
        self.remote.release_lock("", key)


GitRemoteS3().run()
