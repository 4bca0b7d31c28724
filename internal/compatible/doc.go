// Package compatible tests that the JSON, XML and gob of earlier releases still load the same.
// .ci/compatible has the checks that need the source of a release, and the command in
// compare checks how consuming programs fare.
//
// To record a new release, add its new types to embedders, and run this in its tree:
//
//	go test ./internal/compatible -run TestRecorded -record NAME
//
// Keep the new file only if it differs from each earlier one. Never record a release again with later code.
package compatible
