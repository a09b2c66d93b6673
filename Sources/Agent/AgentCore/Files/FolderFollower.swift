import FileAccess

/// Yields the definition files of a directory, and again whenever one of them changes.
///
/// It uses inotify, and also polls to cover network file systems and directories that are created
/// or mounted later.
package struct FolderFollower: AsyncSequence, Sendable {
    /// A file's contents, or the error that prevented reading it.
    package typealias Contents = Result<[UInt8], FileFault>

    /// Handwritten definitions are never larger.
    private static let maxFileBytes = 1 << 20
    private static let pause = Duration.seconds(5)
    /// Editors and tools write a file in several steps.
    private static let settlingTime = Duration.milliseconds(50)

    private let directory: DefinitionDirectory

    /// Watches the definition files in a directory.
    package init(_ directory: DefinitionDirectory) { self.directory = directory }

    /// Watches the files with these extensions, except those whose names begin with a dot.
    package init(_ folder: String, endings: [String]) {
        self.init(DefinitionDirectory(folder, endings: endings))
    }

    package struct Iterator: AsyncIteratorProtocol {
        private let follower: FolderFollower
        private var known: DefinitionDirectory.Listing?
        private var contents: [String: Contents] = [:]
        private var fault: FileFault?
        private let notices: FileNotices
        private var wakeups: AsyncStream<Void>.Iterator
        private let timer: Wakeups

        fileprivate init(_ follower: FolderFollower) {
            self.follower = follower
            timer = Wakeups()
            notices = FileNotices(timer)
            wakeups = timer.makeAsyncIterator()
        }

        /// Waits for a change and returns all files by path; nil if the task is cancelled. An
        /// unreadable directory appears as a failed entry, next to the files that were read before.
        package mutating func next() async -> [String: Contents]? {
            while !Task.isCancelled {
                do throws(FileFault) {
                    let listing = try follower.directory.scan(visit: notices.add)
                    if listing != known || fault != nil {
                        (known, fault) = (listing, nil)
                        contents = listing.skipped.mapValues { .failure($0) }
                        for path in listing.files.keys {
                            contents[path] = FolderFollower.read(path)
                        }
                        return contents
                    }
                } catch {
                    if error != fault {
                        fault = error
                        return contents.merging([error.file + "/": .failure(error)]) { $1 }
                    }
                }
                timer.wake(at: .now + FolderFollower.pause)
                _ = await wakeups.next()
                try? await Task.sleep(for: FolderFollower.settlingTime)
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
            return .failure(FileFault(file: path, cause: "the file \(cause)"))
        }
    }
}
