// The names of earlier releases. They forward to the current names, and must keep compiling.

import KVClient
import KVRollouts

extension KVConfigurationProvider {
    /// The former name of `reportFailure(_:)`.
    @available(*, deprecated, renamed: "reportFailure(_:)")
    public func refuse(_ reason: String) async throws(KVClientError) {
        try await reportFailure(reason)
    }
}

extension KVConfigurationProvider.Options {
    /// The former name of `cachePath`.
    @available(*, deprecated, renamed: "cachePath")
    public var copyPath: String? {
        get { cachePath }
        set { cachePath = newValue }
    }

    /// The former name of `cachesSecrets`.
    @available(*, deprecated, renamed: "cachesSecrets")
    public var copiesSecrets: Bool {
        get { cachesSecrets }
        set { cachesSecrets = newValue }
    }

    /// The former name of `allowsEmptyStart`.
    @available(*, deprecated, renamed: "allowsEmptyStart")
    public var mayStartEmpty: Bool {
        get { allowsEmptyStart }
        set { allowsEmptyStart = newValue }
    }

    /// The former name of `subscriber`.
    @available(*, deprecated, renamed: "subscriber")
    public var instance: Subscriber? {
        get { subscriber }
        set { subscriber = newValue }
    }
}
