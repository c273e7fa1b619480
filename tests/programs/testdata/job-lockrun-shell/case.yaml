about: A shell script under lockrun that keeps a checkpoint in Redis, and resumes where its predecessor stopped.
probe: >-
  --backend redis --ttl 3s --task '^backfill of (\S+) begins' --done '^backfill of (\S+) ends' --
  lockrun --backend redis --lock {lock} --ttl 3s --wait 5m -- sh backfill.sh
bug:
  about: A checkpoint that cannot be read is taken to be empty, so one failed request repeats a finished job.
  file: backfill.sh
  replace: '$(redis SMEMBERS "$checkpoint")'
  with: '$(redis SMEMBERS "$checkpoint" || true)'
  title: 'error .* makes a finished task run again'
