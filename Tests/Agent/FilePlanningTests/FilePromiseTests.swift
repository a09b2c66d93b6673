import Testing

@Suite("The agent's promises about files") struct FilePromiseTests {
    @Test("the rules of 0.7.0 break each of the four")
    func promises() {
        let (count, failures) = CaseRun.enumerate(events: 1, withKills: false, stride: 1)
        print("\(failures.count) of \(count) cases fail")
        #expect(Set(failures.map { $0.violation.prefix { $0 != ":" } }).count == 4)
    }
}
