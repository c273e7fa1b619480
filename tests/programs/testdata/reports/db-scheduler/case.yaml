about: A db-scheduler 11.7 worker on PostgreSQL, with one-time tasks and its shutdown hook.
build: mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib && javac -cp 'lib/*' -d classes *.java
probe: >-
  --backend postgres --ttl 4s --task '^begin (\S+)' --done '^end (\S+)'
  --setup 'psql -q -v ON_ERROR_STOP=1 -f schema.sql'
  --load 'java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "classes:lib/*" App load'
  -- java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp 'classes:lib/*' App work
