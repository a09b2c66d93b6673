package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	settingsPrefix = "/hello/"
	servicePrefix  = "/services/hello/"
	timeout        = 5 * time.Second
	minBackoff     = 250 * time.Millisecond
	maxBackoff     = 4 * time.Second
)

var addressPattern = regexp.MustCompile(`^\S+:\d+$`)

// run follows the store until ctx ends. Every failure has the same remedy: start over.
func (s *service) run(ctx context.Context) {
	backoff := minBackoff
	for ctx.Err() == nil {
		started := time.Now()
		if err := s.follow(ctx); err != nil {
			log.Printf("disconnected, and possibly not registered: %v", err)
		}
		if time.Since(started) > 2*timeout {
			backoff = minBackoff
		}
		select {
		case <-ctx.Done():
		case <-time.After(backoff/2 + rand.N(backoff/2)):
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// endpoints reads MARTLET_ENDPOINTS as kvctl does: one without a scheme uses TLS if a certificate is set.
func endpoints() []string {
	var urls []string
	for _, text := range strings.Split(cmp.Or(os.Getenv("MARTLET_ENDPOINTS"), "127.0.0.1"), ",") {
		scheme, address, hasScheme := strings.Cut(strings.Trim(text, " /"), "://")
		if !hasScheme {
			address = scheme
			scheme = "http"
			if os.Getenv("MARTLET_CACERT") != "" || os.Getenv("MARTLET_CERT") != "" {
				scheme = "https"
			}
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			address += ":2379"
		}
		urls = append(urls, scheme+"://"+address)
	}
	return urls
}

// connect reads the password and the certificates each time, so a rotation needs no restart.
func connect(ctx context.Context) (*clientv3.Client, error) {
	config := clientv3.Config{
		Context:     ctx,
		Endpoints:   endpoints(),
		Username:    os.Getenv("MARTLET_USER"),
		DialTimeout: timeout,
		// By default the client sends no pings, so a watch would stay on a frozen member.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: timeout,
		// By default a rejected certificate shows only as a timeout of the first call.
		DialOptions: []grpc.DialOption{grpc.WithReturnConnectionError()},
	}
	if config.Username != "" {
		password, err := os.ReadFile(os.Getenv("MARTLET_PASSWORD_FILE"))
		if err != nil {
			return nil, fmt.Errorf("MARTLET_PASSWORD_FILE: %w", err)
		}
		config.Password = strings.TrimRight(string(password), "\r\n")
	}
	files := transport.TLSInfo{
		TrustedCAFile: os.Getenv("MARTLET_CACERT"),
		CertFile:      os.Getenv("MARTLET_CERT"),
		KeyFile:       os.Getenv("MARTLET_KEY"),
	}
	// The client ignores these settings for http:// endpoints.
	var err error
	if config.TLS, err = files.ClientConfig(); err != nil {
		return nil, err
	}
	return clientv3.New(config)
}

// follow uses one client and one lease, until something fails or running ends.
func (s *service) follow(running context.Context) error {
	// Without WithRequireLeader, a watch stays silent on a member that is cut off from the others.
	// The context outlives running, for the deregistration.
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
	defer cancel()
	client, err := connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()

	// Calls have no deadline by default. This one limits each round, but not the wait after it.
	deadline := time.AfterFunc(timeout, func() {
		log.Printf("the store did not respond within %v", timeout)
		cancel()
	})
	defer deadline.Stop()

	// The watches exist before the first read, so no change falls between them.
	settingChanges := client.Watch(ctx, settingsPrefix, clientv3.WithPrefix())
	peerChanges := client.Watch(ctx, servicePrefix, clientv3.WithPrefix())
	// Load first, because a store that is full still serves reads.
	if _, err := s.load(ctx, client); err != nil {
		return err
	}
	// An earlier lease is left to expire, so the registration moves to this one without a gap.
	lease, err := client.Grant(ctx, s.ttlSeconds)
	if err != nil {
		return err
	}
	// With ctx, one member without a leader would end the renewals.
	renewals, err := client.KeepAlive(running, lease.ID)
	if err != nil {
		return err
	}

	isRegistered := false
	for {
		if !isRegistered && s.settings.Load() != nil {
			if err := s.register(ctx, client, lease.ID); err != nil {
				return err
			}
		}
		deadline.Stop()
		err := awaitChange(settingChanges, peerChanges, renewals, lease.ClusterId)
		deadline.Reset(timeout)
		if running.Err() != nil {
			_, err := client.Revoke(ctx, lease.ID)
			return err
		}
		if err != nil {
			return err
		}
		wasReady := s.settings.Load() != nil
		isListed, err := s.load(ctx, client)
		if err != nil {
			return err
		}
		// A key from before the first valid settings is on a predecessor's lease.
		isRegistered = wasReady && isListed
	}
}

// awaitChange fails if the lease is lost, or if a watch may have missed a change.
func awaitChange(
	settingChanges, peerChanges clientv3.WatchChan,
	renewals <-chan *clientv3.LeaseKeepAliveResponse, clusterID uint64,
) error {
	for {
		var change clientv3.WatchResponse
		var isOpen bool
		select {
		case change, isOpen = <-settingChanges:
		case change, isOpen = <-peerChanges:
		case renewal := <-renewals:
			if renewal == nil {
				return errors.New("the lease was not renewed")
			}
			// A backup holds the lease too, so a renewal succeeds after a restore.
			if renewal.ClusterId != clusterID {
				return errors.New("the cluster was replaced")
			}
			continue
		}
		// The client resumes a watch after a failover, but not after a compaction or a denial.
		if !isOpen {
			return errors.New("a watch has ended")
		}
		return change.Err()
	}
}

// load reads the settings and the peers, and reports whether this instance is listed.
func (s *service) load(ctx context.Context, client *clientv3.Client) (bool, error) {
	values, err := read(ctx, client, settingsPrefix)
	if err != nil {
		return false, err
	}
	if parsed, err := parseSettings(values); err != nil {
		log.Printf("settings rejected: %v", err)
	} else {
		s.settings.Store(parsed)
	}

	instances, err := read(ctx, client, servicePrefix)
	if err != nil {
		return false, err
	}
	peers := []string{}
	for _, value := range instances {
		if address := parseAddress(value); address != "" && address != s.address {
			peers = append(peers, address)
		}
	}
	slices.Sort(peers)
	peers = slices.Compact(peers)
	s.peers.Store(&peers)
	return parseAddress(instances[s.address]) == s.address, nil
}

// read returns the values of one revision, by their keys without the prefix.
func read(ctx context.Context, client *clientv3.Client, prefix string) (map[string]string, error) {
	response, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, pair := range response.Kvs {
		values[strings.TrimPrefix(string(pair.Key), prefix)] = string(pair.Value)
	}
	return values, nil
}

// parseAddress accepts {"Addr": "HOST:PORT"} and HOST:PORT, and returns "" for other values.
func parseAddress(value string) string {
	var record struct{ Addr string }
	if json.Unmarshal([]byte(value), &record) == nil {
		value = record.Addr
	}
	if !addressPattern.MatchString(value) {
		return ""
	}
	return value
}

func (s *service) register(ctx context.Context, client *clientv3.Client, id clientv3.LeaseID) error {
	record := fmt.Sprintf(`{"Addr":%q}`, s.address)
	var err error
	// The client sends each call to the next member, but does not retry a write that was refused.
	for range client.Endpoints() {
		_, err = client.Put(ctx, servicePrefix+s.address, record, clientv3.WithLease(id))
		if !errors.Is(err, rpctypes.ErrNoLeader) {
			break
		}
	}
	if err == nil {
		log.Printf("registered %s", s.address)
	}
	return err
}
