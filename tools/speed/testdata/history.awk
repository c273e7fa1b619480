# Prints a history of about "events" events, in which five clients take turns. With overlap=1, the last two holds overlap.
function event(grant, op, phase, more) {
	printf "{\"at\":%d00000,\"client\":%d,\"process\":%d,\"op\":\"%s\",\"phase\":\"%s\",\"lock\":\"a\"%s}\n", ++now, grant % 5, grant % 5, op, phase, more
}
function acquire(grant) {
	event(grant, "acquire", "invoke", "")
	event(grant, "acquire", "ok", ",\"grant\":" grant ",\"token\":" grant)
}
function release(grant) {
	event(grant, "release", "invoke", ",\"grant\":" grant)
	event(grant, "release", "ok", ",\"grant\":" grant)
}
BEGIN {
	print "{\"schema\":\"lockproof.history/v2\",\"ttl\":\"10s\",\"promises\":{\"tokens\":true}}"
	for (g = 1; g <= events / 4; g++) {
		acquire(g)
		release(g)
	}
	if (overlap) {
		acquire(g)
		acquire(g + 1)
		release(g)
		release(g + 1)
	}
}
