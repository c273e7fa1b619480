package locktest

// RunSubject is Run for a subject that has fields which a Spec lacks.
var RunSubject = run
