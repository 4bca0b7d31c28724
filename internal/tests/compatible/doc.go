// Package compatible tests that stored JSON, XML and gob still load the same. If a release changes what a type
// writes, add its new types to embedders, and run this in its tree:
//
//	go test ./internal/tests/compatible -run TestRecorded -record NAME
//
// Never record a file again with later code.
package compatible
