package main

// simulator is the backend of the models.
const simulator = "sim"

// modelLocks are our models of published protocols. A finding in a model has no script that confirms it.
var modelLocks = []lock{
	model("natslock", "v0.1.1", "The library promises one leader, but its README warns of the race between Get and Put."),
	model("doclock", "e207442", "The library promises a mutex with a TTL, and a channel that closes on a loss; it is silent on clocks and pauses. "+
		"Each acquire has a new `Lock` object."),
	model("dynamolock", "v5 at 6e19a15", "The library promises one holder, even if wall clocks disagree; it is silent on suspends and clock rates. "+
		"The probes suspend no machine, but `locksim run --subject dynamolock --faults suspend --seeds 300` does, and finds two holders."),
	model("lockgate", "a030172", "The library promises shared and exclusive locks, and a callback for a lost lease. "+
		"The model sets the optional `AcquirerId`, which the last tag, v0.1.1, does not have."),
}

// model returns the row of a subject of package models. promises is from the library's documentation.
func model(subject, number, promises string) lock {
	return lock{
		id: subject, title: subject + " model", subject: subject,
		library: library{registry: goModules, backend: simulator},
		version: version{number: number},
		usage:   "This is our model of the protocol, written from its description, and not the library itself. " + promises,
	}
}
