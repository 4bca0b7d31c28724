package amqpjmstest_test

import (
	"testing"

	"github.com/amqpjms/amqpjms/internal/testkit/testlog"
)

func TestMain(m *testing.M) { testlog.Run(m) }
