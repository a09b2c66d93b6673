import MartletFileAccess
import MartletTextDecoding

/// Yields the definition files of a directory, and again whenever one of them changes.
///
/// It uses inotify, and also polls to cover network file systems and directories that are created
/// or mounted later.
package struct DirectoryWatcher: AsyncSequence, Sendable {
    /// A file's contents, or the error that prevented reading it.
    package typealias Contents = Result<[UInt8], DefinitionError>

    /// Handwritten definitions are never larger.
    private static let maxFileBytes = 1 << 20
    private static let pollInterval = Duration.seconds(5)
    /// Editors and tools write a file in several steps.
    private static let settlingTime = Duration.milliseconds(50)

    private let directory: DefinitionDirectory

    /// Watches the definition files in a directory.
    package init(_ directory: DefinitionDirectory) { self.directory = directory }

    /// Watches the files with these extensions, except those whose names begin with a dot.
    package init(_ directory: String, endings: [String]) {
        self.init(DefinitionDirectory(directory, extensions: endings))
    }

    package struct Iterator: AsyncIteratorProtocol {
        private let follower: DirectoryWatcher
        private var known: DefinitionDirectory.Listing?
        private var contents: [ExactText: Contents] = [:]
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
                    let listing = try follower.directory.scan(visit: notices.add)
                    if listing != known || fault != nil {
                        known = listing
                        fault = nil
                        contents = listing.skipped.reduce(into: [:]) {
                            $0[$1.key.exact] = .failure($1.value)
                        }
                        for path in listing.files.keys {
                            contents[path.exact] = DirectoryWatcher.read(path)
                        }
                        return contents
                    }
                } catch {
                    if error != fault {
                        fault = error
                        return contents.merging([(error.file + "/").exact: .failure(error)]) { $1 }
                    }
                }
                timer.wake(at: .now + DirectoryWatcher.pollInterval)
                _ = await wakeups.next()
                try? await Task.sleep(for: DirectoryWatcher.settlingTime)
            }
            return nil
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
