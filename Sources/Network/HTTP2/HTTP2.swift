// HTTP2: a lean HTTP/2 (RFC 9113) server and client for gRPC.
//
// A request is one HEADERS and usually one DATA frame, and its response is three frames. This path
// runs a hundred thousand times a second, so there is no channel, future or handler chain per
// stream. `Engine` implements the protocol without I/O: bytes go in with `receive`, events come out
// one at a time with `nextEvent`, and output accumulates in one buffer that the caller writes once
// per batch. It uses no socket, clock or thread, so tests and fuzzers can drive it byte by byte.
// `GRPCServerHandler` and `GRPCClientHandler` are thin SwiftNIO adapters, and NIOHPACK decodes
// headers.
//
// Guarantees:
// - A peer can fail its connection, but never the process. Every length is checked, every frame is
//   handled in every stream state (RFC 9113 section 5.1), and every resource that a peer can grow
//   has a limit in `HTTP2Limits`.
// - Responses sent before one `flush` share one write.
// - Data waits in its stream's queue while the peer's windows or the socket are full, and the
//   service can see how much (`unsentBytes`).
// - A failed client call reports whether its request may have reached the server.
//
// Limitations:
// - HTTP/2 needs prior knowledge or `ProtocolSniffer`. There is no upgrade from HTTP/1.1, no push
//   and no priorities.
// - Received messages may be compressed with gzip. Sent messages never are.
// - Sent header blocks are constants or literals. Only the fields of a successful unary response
//   use the dynamic table.
// - A request without `te: trailers` is served, because that header only detects old proxies. Any
//   other `te` value is malformed.
