// EtcdMessages: etcd's message types, generated from `proto/` by protoc-gen-swift.
//
// The client, the load generator, the simulator's oracle and the tests use these types, because
// they are complete and convenient. The server must not: they copy every field out of the message,
// and swift-protobuf loads all of Foundation, which is a third of an idle member's memory. The
// server uses EtcdWire instead, and the tests compare the two byte for byte.
