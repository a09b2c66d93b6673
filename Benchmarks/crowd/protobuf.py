"""As much of the protobuf encoding, and of etcd's messages, as the clients need."""

from collections.abc import Iterator

PUT, RANGE, TXN = "KV/Put", "KV/Range", "KV/Txn"
WATCH, AUTHENTICATE = "Watch/Watch", "Auth/Authenticate"
_ONE_BYTE: list[bytes] = [bytes([number]) for number in range(0x80)]


def _varint(number: int) -> bytes:
    if number < 0x80:
        return _ONE_BYTE[number]
    encoded = bytearray()
    while number >= 0x80:
        number, low = divmod(number, 0x80)
        encoded.append(0x80 | low)
    encoded.append(number)
    return bytes(encoded)


def encode(fields: dict[int, int | bytes]) -> bytes:
    """A message from its field numbers. Joining messages repeats their fields."""
    message: bytes = b""
    for number, value in fields.items():
        message += (_varint(number * 8) + _varint(value) if isinstance(value, int)
                    else _varint(number * 8 + 2) + _varint(len(value)) + value)
    return message


class Message:
    """A decoded message. etcd's API has only varint and length-delimited fields."""

    def __init__(self, data: bytes) -> None:
        self._numbers: dict[int, int] = {}
        self._strings: dict[int, list[bytes]] = {}
        self._data, self._position = data, 0
        while self._position < len(data):
            tag, value = self._varint(), self._varint()
            if tag % 8 == 0:
                self._numbers[tag // 8] = value
            else:
                self._strings.setdefault(tag // 8, []).append(data[self._position:self._position + value])
                self._position += value

    def _varint(self) -> int:
        value = shift = 0
        while True:
            byte = self._data[self._position]
            self._position += 1
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
            shift += 7

    def number(self, field: int) -> int:
        return self._numbers.get(field, 0)

    def string(self, field: int) -> bytes:
        return self._strings.get(field, [b""])[-1]

    def child(self, field: int) -> "Message":
        return Message(self.string(field))

    def children(self, field: int) -> Iterator["Message"]:
        return map(Message, self._strings.get(field, []))

    @property
    def revision(self) -> int:
        """Of a response's header."""
        return self.child(1).number(3)


def prefix_end(prefix: bytes) -> bytes:
    return prefix[:-1] + bytes([prefix[-1] + 1])


def put(key: bytes, value: bytes, lease: int = 0) -> bytes:
    return encode({1: key, 2: value, 3: lease})


def get(key: bytes) -> bytes:
    return encode({1: key})


def whole_prefix(prefix: bytes) -> bytes:
    """A range or delete request."""
    return encode({1: prefix, 2: prefix_end(prefix)})


def watch(prefix: bytes, start_revision: int = 0) -> bytes:
    return encode({1: whole_prefix(prefix) + encode({3: start_revision})})


def then_put(key: bytes, value: bytes, lease: int = 0) -> bytes:
    """This and the following functions return parts of a transaction."""
    return encode({2: encode({2: put(key, value, lease)})})


def else_put(key: bytes, value: bytes) -> bytes:
    return encode({3: encode({2: put(key, value)})})


def else_delete(prefix: bytes) -> bytes:
    return encode({3: encode({3: whole_prefix(prefix)})})


def if_all_older(prefix: bytes, revision: int) -> bytes:
    less, modification_revision = 2, 2
    return encode({1: encode({1: less, 2: modification_revision, 3: prefix, 6: revision, 64: prefix_end(prefix)})})
