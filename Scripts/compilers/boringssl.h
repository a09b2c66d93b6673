// The headers that clang.sh precompiles for the copies of BoringSSL in swift-nio-ssl and swift-crypto.
#if __has_include(<CNIOBoringSSL_pem.h>)
#include <CNIOBoringSSL_bytestring.h>
#include <CNIOBoringSSL_pem.h>
#else
#include <CCryptoBoringSSL_bytestring.h>
#include <CCryptoBoringSSL_pem.h>
#endif

#include <algorithm>
#include <array>
#include <atomic>
#include <functional>
#include <iterator>
#include <limits>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <variant>
