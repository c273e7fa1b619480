module github.com/lockproof/lockproof/backends/nats

go 1.27.0

require (
	github.com/lockproof/lockproof v0.0.0
	github.com/nats-io/nats.go v1.56.0
	pgregory.net/rapid v1.3.0
)

require (
	github.com/klauspost/compress v1.20.3 // indirect
	github.com/nats-io/nkeys v0.4.16 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	golang.org/x/crypto v0.58.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)

replace github.com/lockproof/lockproof => ../..
