// A client for Mettle. It reads one request per line, and prints one answer with the same id.
//
// Replace `connect` and `perform` with calls of your own library, with its retries turned off.
// Log only to standard error. The requests, each with its argument and its result:
//
//   REQUESTS

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"time"
)

// Mettle gives up on a request after 2 s.
const timeout = 1500 * time.Millisecond

type connection struct {
	socket  net.Conn
	replies *bufio.Reader
}

func connect(node string) (*connection, error) {
	socket, err := net.DialTimeout("tcp", node+":7000", timeout)
	if err != nil {
		return nil, err
	}
	return &connection{socket, bufio.NewReader(socket)}, nil
}

func perform(server *connection, verb string, argument json.RawMessage) (json.RawMessage, error) {
	server.socket.SetDeadline(time.Now().Add(timeout))
	if _, err := fmt.Fprintf(server.socket, "%s %s\n", verb, argument); err != nil {
		return nil, err
	}
	return server.replies.ReadBytes('\n')
}

func main() {
	var server *connection
	disconnect := func() {
		if server != nil {
			server.socket.Close()
		}
		server = nil
	}
	requests := json.NewDecoder(os.Stdin)
	for {
		var request map[string]json.RawMessage
		if requests.Decode(&request) != nil {
			return
		}
		answer := map[string]any{"id": request["id"]}
		delete(request, "id")
		for verb, argument := range request {
			var result json.RawMessage
			var err error
			if verb == "connect" {
				var nodes []string
				json.Unmarshal(argument, &nodes)
				disconnect()
				server, err = connect(nodes[0])
			} else if server == nil {
				// "fail" means that the operation certainly had no effect.
				answer["fail"] = "not connected"
				continue
			} else {
				result, err = perform(server, verb, argument)
			}
			if err == nil {
				answer["ok"] = result
			} else {
				disconnect()
				answer["unknown"] = err.Error()
			}
		}
		json.NewEncoder(os.Stdout).Encode(answer)
	}
}
