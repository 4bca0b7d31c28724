module github.com/amqpjms/amqpjms

go 1.27.0

require (
	github.com/Azure/go-amqp v1.7.0
	github.com/google/uuid v1.6.0
)

require (
	github.com/davecgh/go-spew v1.1.1 // indirect
	github.com/pmezard/go-difflib v1.0.0 // indirect
	gopkg.in/yaml.v3 v3.0.1 // indirect
)

require github.com/stretchr/testify v1.11.1
