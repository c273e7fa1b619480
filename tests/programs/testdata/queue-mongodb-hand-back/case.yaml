about: A worker that hides documents in MongoDB while it works, and hands its task back on SIGTERM.
probe: >-
  --backend mongodb --ttl 4s --task 'id=(\S+) status=started' --done 'id=(\S+) status=complete'
  --load 'python3 enqueue.py' -- python3 worker.py
bug:
  about: A task that a shutdown cuts short is reported as complete, so it is deleted although it never finished.
  file: worker.py
  replace: "            return False\n"
  with: "            return True\n"
  title: '^SIGTERM .* loses a task'
