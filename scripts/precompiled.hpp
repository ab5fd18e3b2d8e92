// The standard headers that nearly every file of the two BoringSSLs includes. scripts/build precompiles them.
#include <algorithm>
#include <array>
#include <atomic>
#include <iterator>
#include <limits>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

// glibc has defined it by now, and swift-nio-ssl defines it again on the command line.
#undef _POSIX_C_SOURCE
