about: A service under the command lock of Consul 1.7.3, whose session of 15 s cannot be shortened.
build: micromamba create -q -y -p ./consul -c conda-forge consul=1.7.3
probe: >-
  --backend consul --ttl 15s --work '^tick' -- consul/bin/consul lock {lock} sh service.sh
shown: leader/interrupted/late-work
