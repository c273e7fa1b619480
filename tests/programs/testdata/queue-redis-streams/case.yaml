about: A consumer of a Redis stream that prefetches for three threads, and acknowledges in batches.
probe: >-
  --backend redis --ttl 4s --task '^begin (\S+)' --done '^end (\S+)'
  --setup 'redis-cli -e -h {host} -p {port} XGROUP CREATE orders billing 0 MKSTREAM'
  --load 'sh enqueue.sh' -- python3 consumer.py
bug:
  about: A cancelled future counts as done, so a shutdown acknowledges prefetched entries that never ran.
  file: consumer.py
  replace: "[entry for entry in ended if succeeded(self.held[entry])]"
  with: "ended"
  title: '^SIGTERM .* backlog, loses a task'
