import MartletServiceProcess
import Synchronization
import Testing

@testable import KVServer

@Suite("Rate limiting of repeated log lines")
struct RepeatedLinesTests {
    @Test("a repeated line is logged a few times per window, and the rest are counted")
    func repeated() {
        let reported = Mutex<[String]>([])
        let lines = RepeatedLines { text, count in
            reported.withLock { $0.append("\(text) \(count)") }
        }
        #expect((0..<1_000).filter { _ in lines.admits("again") }.count == RepeatedLines.shownCount)
        #expect(lines.admits("once"))
        lines.endWindow()
        #expect(reported.withLock { $0 } == ["again \(1_000 - RepeatedLines.shownCount)"])
        #expect(lines.admits("again"))
    }

    @Test("many distinct lines use bounded memory and bounded log output") func many() {
        let reported = Mutex(0)
        let lines = RepeatedLines { _, count in reported.withLock { $0 += count } }
        let shown = (0..<5_000).filter { lines.admits("entry \($0)") }.count
        #expect(shown == RepeatedLines.maxTexts + RepeatedLines.shownCount)
        lines.endWindow()
        #expect(reported.withLock { $0 } == 5_000 - shown)
    }
}
