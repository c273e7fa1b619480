about: The Provider of goose 3.30.2 on PostgreSQL, with its session lock.
build: go build -buildvcs=false -o migrate .
probe: >-
  --backend postgres --task '^migration begins' --done '^migration ends' -- ./migrate
