# The reference lock.

- id: lockproof-dynamodb
  title: Lockproof
  library: {registry: go, backend: dynamodb}
  version: {number: unreleased}
  subject: reference
  usage: The reference lock with its defaults. Unlike the other rows it declares promises, which add checks.

- id: lockproof-kubernetes
  title: Lockproof
  library: {registry: go, backend: kubernetes}
  version: {number: unreleased}
  subject: reference
  usage: The reference lock with its defaults. Unlike the other rows it declares promises, which add checks.

- id: lockproof-nats
  title: Lockproof
  library: {registry: go, backend: nats}
  version: {number: unreleased}
  subject: reference
  usage: The reference lock with its defaults. Unlike the other rows it declares promises, which add checks.
