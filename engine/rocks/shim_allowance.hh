// The bytes that one call of an event loop may verify, decompress and copy.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace pegasus {

// While a bounded Allowance lives, its thread refuses large blocks and values as if they were not
// in memory, so that the caller repeats the read in a lane.
class Allowance
{
public:
    explicit Allowance(bool bounded) : _before(std::exchange(_left, bounded ? total : unlimited)) { _refused = false; }
    ~Allowance() { _left = _before; }
    Allowance(const Allowance &) = delete;
    Allowance &operator=(const Allowance &) = delete;

    static bool bounded() { return _left != unlimited; }

    // Reports whether a block or value of n bytes may be processed, and records a refusal.
    static bool covers(size_t n)
    {
        if (n <= always || !bounded() || n <= std::min(_left, largest)) {
            return true;
        }
        _refused = true;
        return false;
    }

    // covers that also deducts the bytes.
    static bool spend(size_t n)
    {
        if (!covers(n)) {
            return false;
        }
        if (n > always && bounded()) {
            _left -= n;
        }
        return true;
    }

    // spend for the decompression of a block of n bytes, as it is in a table file. Its size there
    // says little: 48 MiB of equal bytes take 2 KiB. Snappy, and all other codecs since format
    // version 2, put the original size first, as a varint. The block ends with the codec's number
    // and a checksum.
    static bool spend_on_block(const char *block, size_t n)
    {
        constexpr size_t block_trailer = 5;
        if (!bounded() || n <= block_trailer || block[n - block_trailer] == 0) {
            return true;
        }
        uint64_t original = 0;
        for (size_t i = 0; i < 5; i++) {
            original |= uint64_t(block[i] & 0x7f) << 7 * i;
            if ((block[i] & 0x80) == 0) {
                break;
            }
        }
        return spend(original);
    }

    // Reports whether anything was refused since the last call.
    static bool take_refusal() { return std::exchange(_refused, false); }

private:
    // Ordinary blocks and values are free, because callers limit their number.
    static constexpr size_t always = 16 << 10;
    static constexpr size_t largest = 512 << 10;
    static constexpr size_t total = 2 << 20;
    static constexpr size_t unlimited = SIZE_MAX;

    static inline thread_local size_t _left = unlimited;
    static inline thread_local bool _refused = false;
    const size_t _before;
};

} // namespace pegasus
