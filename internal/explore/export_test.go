package explore

// RunWorkload is Run for a workload that is not in the registry.
var RunWorkload = runWorkload
