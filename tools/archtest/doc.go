// Package archtest tests rules about the source code: layering, which SDKs a package links,
// determinism, the public API, and the links of the documents. Each rule is a function from a file to its
// findings, and has a second test that shows it rejecting a bad example.
//
// The rules inspect syntax, not types. They catch accidents, not deliberate evasion.
package archtest
