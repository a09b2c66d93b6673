// This target has no code. It depends on kvserver and kvctl, so that `Scripts/build.sh` can build
// both in parallel: one invocation of SwiftPM builds only one product or target.
