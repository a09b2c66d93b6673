import MartletFileAccess
import MartletTextDecoding

/// Yields the definition files of a directory, and again whenever a change has settled.
///
/// It uses inotify, and also polls to cover network file systems and directories that are created
/// or mounted later.
package struct DirectoryWatcher: AsyncSequence, Sendable {
    /// A file's contents, or the error that prevented reading it.
    package typealias Contents = Result<[UInt8], DefinitionError>

    /// Handwritten definitions are never larger.
    private static let maxFileBytes = 1 << 20
    private static let pollInterval = Duration.seconds(5)
    /// A busy directory would otherwise cause a scan for each write.
    private static let minScanInterval: Duration = .milliseconds(50)

    /// Is told before each wait whether a change has yet to settle.
    package typealias Observer = @Sendable (DefinitionDirectory, _ isChanging: Bool) async -> Void

    private let directory: DefinitionDirectory
    private let observer: Observer?

    /// Watches the definition files in a directory.
    package init(_ directory: DefinitionDirectory, observer: Observer? = nil) {
        self.directory = directory
        self.observer = observer
    }

    /// Watches the files with these extensions, except those whose names begin with a dot.
    package init(_ directory: String, endings: [String]) {
        self.init(DefinitionDirectory(directory, extensions: endings))
    }

    package struct Iterator: AsyncIteratorProtocol {
        private let follower: DirectoryWatcher
        private let files = SettledFiles<Contents>(.standard, read: DirectoryWatcher.read)
        /// The listed files, and those whose removal has not settled.
        private var paths: Set<String> = []
        /// The entries that have no current contents, with the reason.
        private var unusable: [String: DefinitionError] = [:]
        /// Nil until the first result.
        private var contents: [ExactText: Contents]?
        private var fault: DefinitionError?
        private let notices: InotifyWatcher
        private var wakeups: AsyncStream<Void>.Iterator
        private let timer: Wakeups

        fileprivate init(_ follower: DirectoryWatcher) {
            self.follower = follower
            timer = Wakeups()
            notices = InotifyWatcher(timer)
            wakeups = timer.makeAsyncIterator()
        }

        /// Waits for a change and returns all files by path; nil if the task is cancelled. An
        /// unreadable directory appears as a failed entry, next to the files that were read before.
        package mutating func next() async -> [ExactText: Contents]? {
            while !Task.isCancelled {
                do throws(DefinitionError) {
                    if update(with: try follower.directory.scan(visit: notices.add)) {
                        return contents
                    }
                } catch {
                    if error != fault {
                        fault = error
                        var failed: [ExactText: Contents] = contents ?? [:]
                        failed[(error.file + "/").exact] = .failure(error)
                        return failed
                    }
                }
                await follower.observer?(follower.directory, files.nextRefresh != nil)
                timer.wake(at: .now + DirectoryWatcher.pollInterval)
                _ = await wakeups.next()
                try? await Task.sleep(for: DirectoryWatcher.minScanInterval)
            }
            return nil
        }

        /// Returns whether there are new `contents` to yield.
        private mutating func update(with listing: DefinitionDirectory.Listing) -> Bool {
            paths.formUnion(listing.files)
            let settled: Set<LocalInput> = files.refresh(Set(paths.map(LocalInput.contents)))
            defer { files.nextRefresh.map(timer.wake(at:)) }
            paths = paths.filter { !files.isGone(.contents($0)) }
            var errors: [String: DefinitionError] = listing.skipped.filter {
                !paths.contains($0.key)
            }
            for path in paths where files.keepsChanging(.contents(path)) {
                errors[path] = DefinitionError(
                    file: path, cause: "the file keeps changing, so it is not read",
                    remedy: "stop the program that writes it")
            }
            let hasNews: Bool = !settled.isEmpty || errors != unusable || fault != nil
            guard hasNews || contents == nil else { return false }
            var next: [ExactText: Contents] = [:]
            for (path, error) in errors { next[path.exact] = .failure(error) }
            for path in paths where errors[path] == nil {
                next[path.exact] = files.contents(of: path)
                // At the start, a file that is left out would deregister its services.
                if contents == nil, next[path.exact] == nil { return false }
            }
            contents = next
            unusable = errors
            fault = nil
            return true
        }
    }

    package func makeAsyncIterator() -> Iterator { Iterator(self) }

    private static func read(_ path: String) -> Contents {
        do {
            return .success(try FileBytes.read(path, maxBytes: maxFileBytes))
        } catch {
            let cause =
                error.isTooLarge
                ? "is larger than \(maxFileBytes) bytes" : "cannot be read: \(error.reason)"
            return .failure(DefinitionError(file: path, cause: "the file \(cause)"))
        }
    }
}
