// Package clienttest tests the Client through its public API, against the in-memory broker of
// internal/amqptest. The setup that the tests share is in rig_test.go.
package clienttest
