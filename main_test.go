package amqpjms

import (
	"testing"

	"github.com/amqpjms/amqpjms/internal/testlog"
)

func TestMain(m *testing.M) { testlog.Run(m) }
