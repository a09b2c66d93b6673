// Hello is an HTTP service that takes its settings from Martlet, registers, and lists its peers.
// See docs/guides/languages.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"net"
	"net/http"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"unicode/utf8"
)

type settings struct {
	Greeting string `json:"greeting"`
	Limit    int    `json:"limit"`
}

// parseSettings accepts all values or none. Its errors omit the values, which may be secrets.
func parseSettings(values map[string]string) (*settings, error) {
	greeting := strings.TrimSpace(values["greeting"])
	if greeting == "" || !utf8.ValidString(greeting) {
		return nil, errors.New("greeting must be non-empty text")
	}
	limit, err := strconv.Atoi(strings.TrimSpace(values["limit"]))
	if err != nil || limit < 1 {
		return nil, errors.New("limit must be a positive integer")
	}
	return &settings{Greeting: greeting, Limit: limit}, nil
}

// A service answers from memory, so an outage of the store fails no request.
type service struct {
	address    string
	ttlSeconds int64
	settings   atomic.Pointer[settings]
	peers      atomic.Pointer[[]string]
}

func (s *service) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	current := s.settings.Load()
	if current == nil {
		http.Error(w, "no valid settings yet", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(map[string]any{"settings": current, "peers": s.peers.Load()})
}

func main() {
	s := &service{}
	s.peers.Store(&[]string{})
	flag.StringVar(&s.address, "address", "127.0.0.1:8000", "HOST:PORT to listen on and register")
	flag.Int64Var(&s.ttlSeconds, "ttl", 20, "seconds for which the registration outlives a crash")
	flag.Parse()

	listener, err := net.Listen("tcp", s.address)
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Handler: s, ReadHeaderTimeout: timeout}
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()

	running, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	s.run(running)

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	server.Shutdown(ctx)
}
