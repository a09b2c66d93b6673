import MartletByteCoding
import MartletCertificates
import MartletFuzzing

/// Fuzzes the certificates that peers present, and the operator's PEM files and CRLs.
struct CertificateTarget: FuzzTarget {
    let name = "certificates"
    let summary = """
        certificates, CRLs and PEM files: a typed error, or descriptions that fit on one log line
        """
    let tokens: [[UInt8]] = [
        [0x55, 0x1d, 0x11], [0x30, 0x80], [0x30, 0x84, 0x7f, 0xff, 0xff, 0xff], [0x17, 0x0d],
        Array("-----BEGIN X509 CRL-----\n".utf8), Array("-----END X509 CRL-----\n".utf8),
    ]

    func seeds() -> [[UInt8]] {
        let template = SelfSignedCertificate(
            commonName: "node1", hosts: ["a.example", "10.0.0.1", "fd00::1"],
            serial: [1, 2, 3], notBefore: 1_700_000_000, notAfter: 2_600_000_000
        )
        guard let certificate = try? template.reproducible(seed: Array(1...32)) else {
            preconditionFailure("the seed certificate is valid")
        }
        // Serial number 5, revoked on 1 January 2026.
        let date: [UInt8] = [0x17, 13] + Array("260101000000Z".utf8)
        let revoked: [UInt8] = [0x30, 0x14, 0x30, 0x12, 0x02, 1, 5] + date
        let content: [UInt8] = [0x30, 0, 0x30, 0] + date + revoked
        let list: [UInt8] =
            [0x30, UInt8(content.count + 2), 0x30, UInt8(content.count)] + content
        let files = [("CERTIFICATE", certificate), ("X509 CRL", list)].map {
            PEMFile.Block(label: $0.0, bytes: $0.1).text
        }
        return [certificate, list] + files
    }

    func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        let file = PEMFile(input)
        for block in file.blocks {
            trace.note("block")
            try Self.check(block, writtenAs: block.text)
        }
        for _ in file.damaged { trace.note("damaged block") }
        let result = Result { () throws(MalformedBytes) in try CertificateFacts(input) }
        switch result {
        case .success(let facts):
            trace.note("certificate")
            if !facts.names.isEmpty { trace.note("names") }
            try Self.requireLine("\(CertificateRejection.nameMismatch(facts, host: "a"))")
            try Self.requireLine("\(CertificateRejection.unknownIssuer(facts, file: "ca.pem"))")
            try Self.requireLine("\(CertificateRejection.expired(facts))")
        case .failure(let error): trace.note(error.reason)
        }
        do throws(MalformedBytes) {
            trace.note("list of \(min(try RevocationList(input).count, 3))")
        } catch {
            trace.note("no list: \(error.reason)")
        }
        return Behaviour(isAccepted: !file.blocks.isEmpty, trace)
    }

    static func check(
        _ block: PEMFile.Block, writtenAs text: [UInt8]
    ) throws(PropertyViolation) {
        try require(
            PEMFile(text).blocks.map(\.bytes) == [block.bytes], "a PEM block survives a round trip")
    }

    static func requireLine(_ text: String) throws(PropertyViolation) {
        try require(
            !text.unicodeScalars.contains(where: \.isBreaking),
            "a certificate error fits on one line",
            text)
    }
}
