// Package doccheck tests the manual, the reference and the layout of the source. It only reads files, and does not
// import amqpjms, so its tests take seconds.
package doccheck
