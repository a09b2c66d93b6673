/// Decides when a program takes new values, and what its failure says about them.
enum ProgramHealth {
    /// It is not ready yet, and has not failed with its own values.
    case starting
    /// It is ready, or was ready when its turn began. Without a check, it is once started.
    case healthy
    /// It has failed with its own values, and has not been ready since.
    case sick
}
