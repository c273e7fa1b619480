about: A cron scheduler that claims each period by inserting a unique row, and runs it at most once.
probe: >-
  --backend postgres --ttl 1s --delivery at-most-once
  --task '^sending digest (\S+)' --done '^sent digest (\S+)'
  --setup 'psql -f schema.sql' -- python3 scheduler.py
bug:
  about: The claim is committed only after the work, so a crash rolls it back and a waiting replica repeats the period.
  file: scheduler.py
  replace: "        autocommit=True,\n"
  with: ""
  title: '^A crash during a task makes a task run twice'
