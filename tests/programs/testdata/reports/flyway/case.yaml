about: An application that calls migrate of Flyway 3.2.1 on PostgreSQL.
build: mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib && javac -cp 'lib/*' -d classes *.java
probe: >-
  --backend postgres --task '^migration begins' --done '^migration ends'
  -- java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp 'classes:lib/*' Migrate
shown: task/no-fault/replica-fails
