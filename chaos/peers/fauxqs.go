package main

import (
	"net"

	"chasqui/chaos/bench"
	"chasqui/chaos/load"
)

// fauxqsScript lets the emulator listen on one address, with the path of its module, the host and the port.
const fauxqsScript = `const [module, host, port] = process.argv.slice(1);
import(module).then(({ buildApp }) => buildApp({ logger: false }).listen({ host, port: Number(port) }));`

// sqsServer is a process with the API of SQS that accepts any key.
type sqsServer struct {
	*servers
	*bench.SQS
}

// startFauxqs starts an emulator of SQS for tests, which has all messages in its memory.
func startFauxqs(program string, s *servers) (bench.Service, error) {
	free, err := addresses(1)
	if err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(free[0])
	if err != nil {
		return nil, err
	}
	if err := s.start(nil, "node", "-e", fauxqsScript, program, host, port); err != nil {
		return nil, err
	}
	return awaitSQS(s, free)
}

func awaitSQS(s *servers, endpoints []string) (bench.Service, error) {
	api := load.SQS{Endpoints: endpoints, Key: load.Key{ID: "any", Secret: "any"}}
	f := sqsServer{servers: s, SQS: &bench.SQS{API: api}}
	return f, s.awaitReady(func() error { return f.CreateQueue("ready") })
}
