// Hello is an HTTP service that takes its settings from Martlet, registers, and lists its peers.
// See docs/guides/etcd-clients.md.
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
	"time"
	"unicode/utf8"
)

// drainTime lets callers notice the deregistration before the listener closes.
const drainTime = 2 * time.Second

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

// checkAddress refuses an address such as ":8000", on which a server can listen but which no peer can dial.
func checkAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	number, _ := strconv.Atoi(port)
	if err != nil || host == "" || net.ParseIP(host).IsUnspecified() || number < 1 {
		return errors.New("--address must be a HOST:PORT that peers can reach, such as 10.0.0.5:8000")
	}
	return nil
}

func main() {
	s := &service{}
	s.peers.Store(&[]string{})
	flag.StringVar(&s.address, "address", "127.0.0.1:8000", "HOST:PORT to listen on and register")
	flag.Int64Var(&s.ttlSeconds, "ttl", 20, "seconds for which the registration outlives a crash")
	flag.Parse()
	if err := checkAddress(s.address); err != nil {
		log.Fatal(err)
	}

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
	time.Sleep(drainTime)

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	server.Shutdown(ctx)
}
