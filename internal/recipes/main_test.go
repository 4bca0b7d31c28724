package recipes

import (
	"os"
	"testing"

	"github.com/amqpjms/amqpjms/internal/testkit/testlog"
)

// copiesDir holds the program that withCopies has built, if any.
var copiesDir string

func TestMain(m *testing.M) {
	testlog.Run(m)
	os.RemoveAll(copiesDir)
}
