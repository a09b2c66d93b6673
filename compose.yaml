# Three members on one machine, for trials. See docs/guides/kubernetes.md.
name: martlet

x-member: &member
  image: martlet:0.12.0
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # It depends on the quota: see docs/guides/deployment.md#requirements.
  mem_limit: 2g
  restart: unless-stopped
  # A stop takes a few seconds, but a member first finishes a repair of its files, for up to a minute.
  stop_grace_period: 80s
  healthcheck:
    # Unlike kvctl, /health needs no login after `auth enable`. The image has no curl.
    test:
      - CMD
      - bash
      - -ec
      - |
        exec 3<>/dev/tcp/127.0.0.1/2379
        printf 'GET /health HTTP/1.0\r\n\r\n' >&3
        grep '"health":"true"' <&3
    interval: 5s
    timeout: 10s
    start_period: 1m

x-settings: &settings
  MARTLET_INITIAL_CLUSTER: n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380
  MARTLET_LISTEN_PEER_URLS: http://[::]:2380
  MARTLET_QUOTA_BACKEND_BYTES: "536870912"

services:
  n1:
    <<: *member
    # This builds the image that all three use.
    build: .
    environment:
      <<: *settings
      MARTLET_NAME: n1
      MARTLET_INITIAL_ADVERTISE_PEER_URLS: http://n1:2380
      MARTLET_ADVERTISE_CLIENT_URLS: http://n1:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/martlet"]
  n2:
    <<: *member
    environment:
      <<: *settings
      MARTLET_NAME: n2
      MARTLET_INITIAL_ADVERTISE_PEER_URLS: http://n2:2380
      MARTLET_ADVERTISE_CLIENT_URLS: http://n2:2379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["n2:/var/lib/martlet"]
  n3:
    <<: *member
    environment:
      <<: *settings
      MARTLET_NAME: n3
      MARTLET_INITIAL_ADVERTISE_PEER_URLS: http://n3:2380
      MARTLET_ADVERTISE_CLIENT_URLS: http://n3:2379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["n3:/var/lib/martlet"]

volumes:
  n1:
  n2:
  n3:
