// EtcdWire: the server's protobuf codec for the etcd v3 API.
//
// Requests are read in place: their byte fields are slices of the received message. Responses are
// appended to a buffer that the caller owns and reuses. `WireReader` and `WireWriter` implement the
// subset of protobuf that this needs. Clients and tests may prefer the generated types of
// EtcdMessages, which copy every field and do more than the server needs.
//
// Guarantees. Decoding never traps on hostile input: every length and varint is checked, nesting
// and element counts are bounded, and failures are typed as `WireError`. The output is canonical:
// fields in ascending order, zero values omitted, shortest varints. The tests compare both
// directions with EtcdMessages byte for byte.
//
// Caveats. Unknown fields are skipped, so re-encoding a request drops them (the replicated log
// stores the request's original bytes). A known field with the wrong wire type is an error,
// although some decoders treat it as unknown. A singular message field that occurs twice is not
// merged: the last one wins, as in etcd's decoder. A decoded message retains its input.
