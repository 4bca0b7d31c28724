module github.com/amqpjms/amqpjms/internal/boltqueue

go 1.27.0

require (
	github.com/stretchr/testify v1.12.1
	go.etcd.io/bbolt v1.5.1
)

require golang.org/x/sys v0.51.0 // indirect
