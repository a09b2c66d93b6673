// Simulation: a cluster of production members under faults derived from one seed.
//
// `SimulationRun` runs `Replica`, including its log, store and codecs, on one thread and in virtual
// time. Only disks, links, clocks and clients are simulated. The same seed gives the same history,
// byte for byte, on any machine.
//
// - `Run/`: time, members, disks, links and faults.
// - `Clients/`: the workload, and the oracle that checks the responses.
// - `Checks/`: the invariants, one per file, checked after each event.
// - `Restore/`: runs that restore a backup on several members.
// - `Triage/`: crash points, and the simplifications that shrink a failing seed.
//
// docs/internals/testing.md describes the simulator and its limits.
