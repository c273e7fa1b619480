scope: example
bootstrap:
  dcs:
    ttl: 20 # the least that Patroni accepts
    loop_wait: 2
    retry_timeout: 7
    maximum_lag_on_failover: 1048576
    postgresql:
      use_pg_rewind: true
      pg_hba:
        - host replication replicator 127.0.0.1/32 md5
        - host all all 127.0.0.1/32 md5
  initdb:
    - encoding: UTF8
    - data-checksums
postgresql:
  authentication:
    superuser: {username: postgres, password: example}
    replication: {username: replicator, password: example}
  parameters:
    unix_socket_directories: ""
