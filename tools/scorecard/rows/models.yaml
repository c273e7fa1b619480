# Our models of published protocols. No script confirms a finding in a model.

- id: natslock
  title: natslock model
  library: {registry: go, backend: sim}
  version: {number: v0.1.1}
  subject: natslock
  usage: >-
    This is our model of the protocol, written from its description, and not the library itself. The library promises
    one leader, but its README warns of the race between Get and Put.

- id: doclock
  title: doclock model
  library: {registry: go, backend: sim}
  version: {number: e207442}
  subject: doclock
  usage: >-
    This is our model of the protocol, written from its description, and not the library itself. The library promises a
    mutex with a TTL, and a channel that closes on a loss; it is silent on clocks and pauses. Each acquire has a new
    `Lock` object.

- id: dynamolock
  title: dynamolock model
  library: {registry: go, backend: sim}
  version: {number: v5 at 6e19a15}
  subject: dynamolock
  usage: >-
    This is our model of the protocol, written from its description, and not the library itself. The library promises
    one holder, even if wall clocks disagree; it is silent on suspends and clock rates. The probes suspend no machine,
    but `locksim run --subject dynamolock --faults suspend --seeds 300` does, and finds two holders.

- id: lockgate
  title: lockgate model
  library: {registry: go, backend: sim}
  version: {number: a030172}
  subject: lockgate
  usage: >-
    This is our model of the protocol, written from its description, and not the library itself. The library promises
    shared and exclusive locks, and a callback for a lost lease. The model sets the optional `AcquirerId`, which the
    last tag, v0.1.1, does not have.
