"""Rebuilds a search index once, and exits with 1 if somebody else is at it.

The lock is a document, which one atomic update takes if it is missing or has
expired by the server's clock. The job renews it before each batch, and begins
the batch only if the renewal came back with a second of the lease to spare,
counted on the monotonic clock from the moment of sending. Whether the job is
still needed is read under the lock, and its end is recorded before the release.
An interrupted job starts over; its batches are idempotent.
"""

import os
import sys
import time
import uuid

from pymongo import MongoClient, ReturnDocument
from pymongo.errors import PyMongoError

JOB = "reindex-v2"
LEASE = 3
BATCHES = 4
ME = uuid.uuid4().hex
EXPIRY = {"$add": ["$$NOW", LEASE * 1000]}

db = MongoClient(os.environ["MONGODB_URI"], timeoutMS=1500, w="majority").shop


def acquire():
    free = {"$lt": ["$expires", "$$NOW"]}  # A missing field precedes every date.
    take = {
        "owner": {"$cond": [free, ME, "$owner"]},
        "expires": {"$cond": [free, EXPIRY, "$expires"]},
    }
    lock = db.locks.find_one_and_update(
        {"_id": JOB},
        [{"$set": take}],
        upsert=True,
        return_document=ReturnDocument.AFTER,
    )
    return lock["owner"] == ME


def renew():
    sent = time.monotonic()
    result = db.locks.update_one(
        {"_id": JOB, "owner": ME}, [{"$set": {"expires": EXPIRY}}]
    )
    return result.matched_count == 1 and time.monotonic() - sent < LEASE - 1


def release():
    try:
        db.locks.delete_one({"owner": ME, "_id": JOB})
    except PyMongoError as error:
        print(f"the lock is left to expire: {error}", file=sys.stderr)


def main():
    try:
        if not acquire():
            sys.exit("another process holds the lock")
        if db.changelog.find_one({"_id": JOB}):
            print("nothing to do")
            return
        for batch in range(1, BATCHES + 1):
            if not renew():
                sys.exit("lost the lock")
            print(f"indexing batch {batch} of {BATCHES}", flush=True)
            time.sleep(0.2)
        db.changelog.update_one(
            {"_id": JOB}, {"$currentDate": {"finished": True}}, upsert=True
        )
    finally:
        # Even an acquire that raised an error may have taken the lock.
        release()


if __name__ == "__main__":
    main()
