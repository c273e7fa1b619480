about: A leader that keeps its lease in a row, with a pool of connections.
probe: >-
  --backend postgres --ttl 3s --work '^relay' --setup 'psql -f schema.sql' -- python3 leader.py
bug:
  about: Resigning does not check the owner, so a standby that shuts down deletes the leader's row.
  file: leader.py
  replace: " AND owner = %(me)s"
  with: ""
  title: "frees? its successor's lock|^SIGTERM in a standby"
