about: A worker that moves tasks between Redis lists, has a reaper thread, and simply dies on SIGTERM.
probe: >-
  --backend redis --ttl 3s --task '^sending (\S+)' --done '^sent (\S+)'
  --load 'sh enqueue.sh' -- python3 worker.py
bug:
  about: The reaper ignores active tasks without a deadline, so a crash just after BLMOVE loses the task.
  file: worker.py
  replace: "  redis.call('ZADD', KEYS[2], 'NX', now + ARGV[1], task)\n"
  with: ""
  title: 'in the claim loses a task'
