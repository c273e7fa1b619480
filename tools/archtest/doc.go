// Package archtest tests rules about the source code: layering, module requirements,
// determinism, style, links and sizes. Each rule is a function from a file to its findings, and has a
// second test that shows it rejecting a bad example.
//
// The rules inspect syntax, not types. They catch accidents, not deliberate evasion.
package archtest
