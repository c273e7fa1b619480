about: A job that locks a document in MongoDB, and gives up with exit code 1 if the lock is held.
probe: >-
  --backend mongodb --ttl 3s --task '^indexing' -- python3 reindex.py
bug:
  about: The release does not check the owner, so a replica that gives up frees the lock of the one that works.
  file: reindex.py
  replace: 'delete_one({"owner": ME, "_id": JOB})'
  with: 'delete_one({"_id": JOB})'
  title: '(replica fails|runs again|do the same job), without any fault'
