about: A leader with the LeaderElector of the Fabric8 Kubernetes client 7.4.0, which exits when it loses its Lease.
build: mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib && javac -cp 'lib/*' -d classes *.java
probe: >-
  --backend kubernetes --ttl 4s --work '^tick'
  -- java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp 'classes:lib/*' Leader {namespace} {lock} {name}
