import NIOHTTP1
import TextDecoding

extension HTTPRequestHead {
    /// The reason to refuse a request that exceeds the bound of `CombiningMarks`.
    package var excessOfCombiningMarks: String? {
        let isEncoded: Bool = uri.utf8.contains(UInt8(ascii: "%"))
        let url: String =
            isEncoded ? String(decoding: PercentDecoding.decode(uri.utf8), as: UTF8.self) : uri
        let isExcessive: Bool =
            CombiningMarks.areExcessive(in: url)
            || headers.contains { CombiningMarks.areExcessive(in: $0.value) }
        return isExcessive ? "the URL or a header has \(CombiningMarks.excess)" : nil
    }
}
