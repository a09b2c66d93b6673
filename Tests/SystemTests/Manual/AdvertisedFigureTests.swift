import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("The check of the manual's figures")
struct AdvertisedFigureTests {
    @Test("it finds every figure, and fails for each one that is missed", .needs(.python3))
    func verdicts() throws {
        try PythonScript.check("runner/advertised_figures.py", [Repository.url("Benchmarks").path])
    }
}
