about: A Quartz 2.2.1 cluster on PostgreSQL, with a non-concurrent job every second. The schema is from the jar of 2.3.2.
build: >-
  mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib && javac -cp 'lib/*' -d classes *.java &&
  mvn -q -B dependency:unpack -Dartifact=org.quartz-scheduler:quartz:2.3.2 -DoutputDirectory=schema
probe: >-
  --backend postgres --ttl 10s --task '^begin (\S+)' --done '^end (\S+)'
  --setup 'psql -q -f schema/org/quartz/impl/jdbcjobstore/tables_postgres.sql &&
  java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "classes:lib/*" App schedule'
  -- java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp 'classes:lib/*' App work
