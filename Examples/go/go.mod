module example.com/hello

go 1.22

require (
	go.etcd.io/etcd/api/v3 v3.5.16
	go.etcd.io/etcd/client/pkg/v3 v3.5.16
	go.etcd.io/etcd/client/v3 v3.5.16
	google.golang.org/grpc v1.59.0
)
