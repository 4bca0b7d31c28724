module github.com/amqpjms/amqpjms/internal/boltqueue

go 1.27.0

require (
	github.com/stretchr/testify v1.11.1
	go.etcd.io/bbolt v1.5.0
)

require golang.org/x/sys v0.45.0 // indirect
